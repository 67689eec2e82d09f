package dynamic

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
)

// This file finds the JSON to show to a user whose parameters aren't JSON. It only makes errors: a guess is never sent.

const (
	maxGuessed       = 1000 // bytes of a text that is worth a guess
	maxExampleFields = 8
)

var (
	// looseToken matches a name or a value in the notations that people try: n=5, --n 5, {n: 5}, (n = 5) and {'n': 5}.
	looseToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'[^']*'|“[^”]*”|[^\s,&;=:{}()\[\]"'“”]+`)
	identifier = regexp.MustCompile(`^[A-Za-z_]\w*$`)
)

// looseTokens returns the names and values in text, or nil if it is too long to guess.
func looseTokens(text string) []string {
	if len(text) > maxGuessed {
		return nil
	}
	if text = strings.TrimSpace(text); strings.HasPrefix(text, "'{") { // cmd.exe passes single quotes on.
		text = strings.Trim(text, "'")
	}
	return looseToken.FindAllString(text, -1)
}

// unquote returns a token without its quotes.
func unquote(token string) string {
	var text string
	if token[0] == '"' && json.Unmarshal([]byte(token), &text) == nil {
		return text
	}
	return strings.Trim(token, `'“”`)
}

// memberOf returns a member of a JSON object. The value is a string if isText is set, or if it is nothing else in JSON.
func memberOf(name, value string, isText bool) string {
	if isText || !json.Valid([]byte(value)) {
		value = string(Shell.appendName(nil, unquote(value)))
	}
	return string(Shell.appendName(nil, name)) + ": " + value
}

func objectOf(members []string) string { return "{" + strings.Join(members, ", ") + "}" }

// GuessParams returns the JSON that a text such as "n=5 m=6" probably stands for, without a schema, or "".
func GuessParams(text string) string {
	if text = strings.TrimSpace(text); strings.HasPrefix(text, "{") && len(text) <= maxGuessed && json.Valid([]byte(text)) {
		return text
	}
	tokens := looseTokens(text)
	areWords := !slices.ContainsFunc(tokens, func(token string) bool { return !identifier.MatchString(token) })
	isNested := strings.Contains(text, "[") || strings.Count(text, "{") > 1
	if isNested || areWords && !strings.ContainsAny(text, "=:") {
		return ""
	}
	return guessPairs(tokens, nil)
}

// guessPairs returns an object for names and values that alternate, or "". fields may be nil.
func guessPairs(tokens []string, fields []Field) string {
	if len(tokens) == 0 || len(tokens)%2 != 0 {
		return ""
	}
	var members []string
	for pair := range slices.Chunk(tokens, 2) {
		name := strings.TrimLeft(unquote(pair[0]), "-")
		if !identifier.MatchString(name) {
			return ""
		}
		isText := slices.ContainsFunc(fields, func(f Field) bool { return f.Key == name && f.Type.Kind == types.Text })
		members = append(members, memberOf(name, pair[1], isText))
	}
	return objectOf(members)
}

// guessValues returns an object for a text that has only values, in the order of fields, or "".
func guessValues(text string, fields []Field) string {
	tokens := looseTokens(text)
	if len(tokens) == 0 || len(tokens) > len(fields) || strings.ContainsAny(text, "=:{@") {
		return ""
	}
	members := make([]string, len(tokens))
	for i, token := range tokens {
		members[i] = memberOf(fields[i].Key, token, fields[i].Type.Kind == types.Text)
	}
	return objectOf(members)
}

// example returns the JSON that text probably stands for. If no guess fits the schema, it returns the fields with placeholders.
func (s *Schemas) example(of *Type, text string) string {
	for _, guess := range []string{guessPairs(looseTokens(text), of.Node.Fields), guessValues(text, of.Node.Fields)} {
		if s.fits(of, guess) {
			return guess
		}
	}
	var members []string
	hasMember := false // of the union, which takes only one
	for _, f := range of.Node.Fields[:min(len(of.Node.Fields), maxExampleFields)] {
		t := f.In(of)
		m := memberOf(f.Key, placeholder(t), false)
		if !(f.IsMember() && hasMember) && (t.IsCapability() || s.fits(of, objectOf([]string{m}))) { // Annotations change the JSON of some.
			members, hasMember = append(members, m), hasMember || f.IsMember()
		}
	}
	return objectOf(members)
}

// Example returns parameters for m as an argument of a shell: those that text probably stands for, or else placeholders.
func (s *Schemas) Example(m Method, text string) string {
	of, err := s.begin().Struct(m.Params)
	if err != nil {
		return QuoteForShell("{}")
	}
	return QuoteForShell(s.example(of, text))
}

// fits reports whether text is valid JSON for a struct.
func (s *Schemas) fits(of *Type, text string) bool {
	v, err := jsontree.Parse([]byte(text), maxNesting)
	if err != nil {
		return false
	}
	root, err := s.encode(of, v, nil)
	if err == nil {
		root.Message().Release()
	}
	return err == nil
}

// placeholder returns a value of a type, in JSON.
func placeholder(t *Type) string {
	switch t.Kind {
	case types.Void:
		return "null"
	case types.Bool:
		return "true"
	case types.Int, types.Uint, types.Float:
		return "1"
	case types.Enum:
		if t.Node.load() == nil && len(t.Node.names) > 0 {
			return string(Shell.appendName(nil, t.Node.names[0]))
		}
	case types.List:
		return "[]"
	case types.Struct, types.Group:
		return "{}"
	case types.Interface, types.Capability:
		return `{"cap": "NAME"}`
	}
	return `"text"`
}

// QuoteForShell returns JSON as one argument of a Unix shell.
func QuoteForShell(text string) string { return "'" + strings.ReplaceAll(text, "'", `\u0027`) + "'" }

// notParams returns the error for a text that isn't a JSON object. cause may be nil.
func (s *Schemas) notParams(of *Type, text string, cause error) error {
	example := s.example(of, text)
	if s.QuotesExamples {
		example = QuoteForShell(example)
	}
	switch {
	case strings.TrimSpace(text) == "":
		return fmt.Errorf("the parameters are empty: leave them out, or give JSON, as in %s", example)
	case cause == nil:
		return fmt.Errorf("want the parameters in JSON, as in %s, not %.100s", example, text)
	}
	return fmt.Errorf("want the parameters in JSON, as in %s, not %.100s: %w", example, text, cause)
}
