package source

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
)

// Write writes a generated file.
func (l *Load) Write(f *model.File, extension string, text []byte) error {
	file := l.output(l.Sources[f], extension)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o777), os.WriteFile(file, text, 0o666)); err != nil {
		return err
	}
	return removeRenamed(file, extension, fmt.Sprintf(" @0x%x. DO NOT EDIT.\n", f.ID))
}

// Has reports whether a generated file with this extension exists.
func (l *Load) Has(f *model.File, extension string) bool {
	return isFile(l.output(l.Sources[f], extension))
}

// removeRenamed removes the code that was generated for a schema when its file had another name, because it has the same declarations.
// current is the code for the present name, and marks are texts that only code for this schema has.
func removeRenamed(current, extension string, marks ...string) error {
	now, err := os.Stat(current)
	if err != nil {
		return nil // No code was written.
	}
	all, _ := filepath.Glob(filepath.Join(filepath.Dir(current), "*"+extension))
	for _, file := range all {
		info, err := os.Stat(file)
		if err != nil || os.SameFile(info, now) {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil || !slices.ContainsFunc(marks, func(mark string) bool { return bytes.Contains(text, []byte(mark)) }) {
			continue
		}
		if err := os.Remove(file); err != nil {
			return err
		}
	}
	return nil
}
