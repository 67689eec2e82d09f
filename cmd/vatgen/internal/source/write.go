package source

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
)

// An output has the changes that Write is going to make.
type output struct {
	files    map[string]outputFile // by path
	obsolete []string
}

type outputFile struct {
	schema string
	text   []byte
}

// Add adds a generated file to those that Write writes.
func (l *Load) Add(f *model.File, extension string, text []byte) error {
	file := l.Sources[f]
	return l.add(l.outputPath(file, extension), extension, outputFile{file, text}, fmt.Sprintf(" @0x%x. DO NOT EDIT.", f.ID))
}

// Has reports whether a generated file with this extension exists.
func (l *Load) Has(f *model.File, extension string) bool {
	return isFile(l.outputPath(l.Sources[f], extension))
}

// add adds a file. Code that was generated when the schema had another name becomes obsolete, because it has the same declarations. marks
// are texts that only code for this schema has.
func (o *output) add(path, extension string, f outputFile, marks ...string) error {
	if other, ok := o.files[path]; ok {
		return fmt.Errorf("the code for both %s and %s would be %s: rename one of them", shortened(other.schema), shortened(f.schema), shortened(path))
	}
	o.files[path] = f
	for _, file := range filesAt(filepath.Dir(path), extension) {
		text, _ := os.ReadFile(file)
		if file != path && slices.ContainsFunc(marks, func(mark string) bool { return bytes.Contains(text, []byte(mark)) }) {
			o.obsolete = append(o.obsolete, file)
		}
	}
	return nil
}

// Write writes all files that were added, or none if Go could not build them.
func (l *Load) Write() error {
	if err := l.verify(); err != nil {
		return err
	}
	for _, file := range l.obsolete { // These come first: on some systems, a.go and A.go are the same file.
		if err := os.Remove(file); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	for _, file := range slices.Sorted(maps.Keys(l.files)) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o777), os.WriteFile(file, l.files[file].text, 0o666)); err != nil {
			return err
		}
	}
	return nil
}
