package command

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"

	"github.com/vatwork/vatwork/internal/schema/dynamic"
)

// print prints text, or value as JSON with --json.
func (q *query) print(value any, text string) error {
	if q.json {
		return q.printJSON(value, "  ")
	}
	_, err := fmt.Fprint(q.out, visible(text))
	return err
}

// printLine is like print for one of many values, each on a line.
func (q *query) printLine(value any, text string) error {
	if q.json {
		return q.printJSON(value, "")
	}
	_, err := fmt.Fprintln(q.out, oneLine(text))
	return err
}

// oneLine is like visible, but replaces line breaks, too.
func oneLine(text string) string { return strings.ReplaceAll(visible(text), "\n", " ") }

// printTable is like print for a table. row returns the cells of a line.
func printTable[T any](q *query, all []T, heading string, row func(T) []string) error {
	if q.json {
		return q.printJSON(all, "  ")
	}
	w := tabwriter.NewWriter(q.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, heading)
	for _, value := range all {
		cells := row(value)
		for i, text := range cells {
			cells[i] = oneLine(text)
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	return w.Flush()
}

// printJSON prints value as JSON, without characters that could control the terminal.
func (q *query) printJSON(value any, indent string) error {
	var text strings.Builder
	enc := json.NewEncoder(&text)
	enc.SetIndent("", indent)
	if err := enc.Encode(value); err != nil {
		return err
	}
	_, err := q.out.Write(dynamic.AppendVisible(nil, text.String()))
	return err
}

// visible escapes the characters of a text that could control the terminal, except for line breaks.
// Other vats choose parts of what commands print.
func visible(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r == '\n' || unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}
