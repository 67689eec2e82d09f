package settings

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/spf13/pflag"

	"github.com/vatwork/vatwork/internal/base/osutil/strict"
	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
)

const prefix = "VATNODE_"

// Variable returns the name of the environment variable for a flag, such as VATNODE_GOSSIP_KEY for
// --gossip-key.
func Variable(flag string) string {
	return prefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// An ignored variable belongs to a Service of Kubernetes, and has the name of a setting.
type ignored struct{ name, value, flag string }

// read sets the flags that were not given, from the environment or the file.
func (s *Settings) read(environment []string) (others []ignored, err error) {
	env := variables(environment)
	if err := s.checkNames(env); err != nil {
		return nil, err
	}
	if path, ok := env[Variable("config")]; ok && !s.flags.Changed("config") {
		s.path = path
	}
	file, err := readFile(s.path)
	if err != nil {
		return nil, fmt.Errorf("--config %s: %w", s.path, err)
	}
	var wrong []error
	s.flags.VisitAll(func(f *pflag.Flag) {
		if !isSetting(f) {
			return
		}
		fromFile, inFile := file[f.Name]
		delete(file, f.Name)
		if f.Changed {
			return
		}
		name := Variable(f.Name)
		text, ok := env[name]
		if ok && env.isOfService(name) {
			others = append(others, ignored{name, text, "--" + f.Name})
			ok = false
		}
		if ok {
			if err := s.flags.Set(f.Name, text); err != nil {
				wrong = append(wrong, fmt.Errorf("%s=%s: %w", name, text, err))
			}
		} else if inFile {
			if err := set(s.flags, f.Name, fromFile); err != nil {
				wrong = append(wrong, fmt.Errorf("%s: %w", s.path, err))
			}
		}
	})
	for _, key := range slices.Sorted(maps.Keys(file)) {
		wrong = append(wrong, fmt.Errorf("%s: %q is no setting: --help lists them", s.path, key))
	}
	return others, errors.Join(wrong...)
}

// checkNames refuses variables that look like a misspelled setting, except those that Kubernetes
// sets.
func (s *Settings) checkNames(env environment) error {
	var known []string
	s.flags.VisitAll(func(f *pflag.Flag) { known = append(known, Variable(f.Name)) })
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if !strings.HasPrefix(name, prefix) || slices.Contains(known, name) || hasServiceForm(name, env[name]) {
			continue
		}
		if like := nearest(known, name); like != "" {
			return fmt.Errorf("the environment variable %s is no setting; did you mean %s?", name, like)
		}
	}
	return nil
}

// checkFile refuses the file of settings if another user could change it.
func (s *Settings) checkFile() error {
	if s.path == "" || !s.strictModes {
		return nil
	}
	if err := strict.Check(s.path); err != nil {
		return fmt.Errorf("--config: %w (--strict-modes=false skips this check)", err)
	}
	return nil
}

// maxBytes is the size of the largest file of settings.
const maxBytes = 1 << 20

// readFile returns the settings in the file at path, or none if path is empty.
func readFile(path string) (values map[string]any, err error) {
	if path == "" {
		return nil, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxBytes+1)) // it may be a pipe
	if err != nil {
		return nil, err
	}
	if len(text) > maxBytes {
		return nil, fmt.Errorf("it is larger than %d bytes", maxBytes)
	}
	if text, err = textfile.Decode(text); err == nil {
		err = toml.Unmarshal(text, &values)
	}
	return values, err
}

// set sets a flag to a value of TOML.
func set(flags *pflag.FlagSet, name string, value any) error {
	switch v := value.(type) {
	case []any:
		if _, list := flags.Lookup(name).Value.(pflag.SliceValue); !list {
			return fmt.Errorf("%q is a list, want one value", name)
		}
		texts := make([]string, len(v))
		for i, x := range v {
			texts[i] = fmt.Sprint(x)
		}
		if values := flags.Lookup(name).Value; values.Type() == "stringArray" { // Its values may have commas.
			return values.(pflag.SliceValue).Replace(texts)
		}
		return flags.Set(name, strings.Join(texts, ","))
	case map[string]any:
		return fmt.Errorf("%q is a table, want a value", name)
	}
	return flags.Set(name, fmt.Sprint(value))
}
