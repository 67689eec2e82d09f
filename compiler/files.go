package compiler

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/schema/syntax"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

//go:embed std/*.capnp std/capnp
var standardFiles embed.FS

// StandardFiles returns the files that any schema can import, such as capnp/schema.capnp.
func StandardFiles() fs.FS { return types.Must(fs.Sub(standardFiles, "std")) }

// standard stands for the folder of standardFiles. No other folder has this name.
const standard = "\x00"

// systemFolders are where packages install schemas.
var systemFolders = []string{"/usr/local/include", "/usr/include", "/opt/homebrew/include"}

// A place is a file by a folder, and a path with slashes in it. The folder is "" for an import that begins with a slash, until it is found.
type place struct{ folder, name string }

type file struct {
	*syntax.File
	place
	path        string      // absolute, or "" for a standard file
	info        fs.FileInfo // may be nil
	root        *node
	isRequested bool
	uses        []use // of names
}

// A use is a name in a file, with the id of what it stands for. Editors jump there.
type use struct {
	syntax.Span
	id uint64
}

// open loads a file that was passed to Compile.
func (c *compilation) open(given string) (*file, error) {
	abs, err := filepath.Abs(given)
	if err != nil {
		return nil, err
	}
	at := place{folder: filepath.VolumeName(abs) + string(filepath.Separator)}
	for _, folders := range [][]string{{"."}, c.Prefixes} {
		longest := 0
		for _, folder := range folders {
			folder, _ = filepath.Abs(folder)
			if rel, err := filepath.Rel(folder, abs); err == nil && filepath.IsLocal(rel) && len(folder) > longest {
				at.folder, longest = folder, len(folder)
			}
		}
	}
	rel, _ := filepath.Rel(at.folder, abs)
	at.name = filepath.ToSlash(rel)
	f, err := c.load(at)
	if errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(given, "/") {
		if f, err = c.load(place{name: path.Clean(given)[1:]}); err != nil {
			err = fmt.Errorf("%s: %w", given, err)
		}
	}
	return f, err
}

// importFile returns the file of an import, or nil.
func (c *compilation) importFile(from *node, at syntax.Span, name string) *file {
	where, err := c.beside(from.file, name)
	var f *file
	if err == nil {
		f, err = c.load(where)
	}
	if err != nil {
		c.errorf(from, at, "cannot import %q: %v", name, explain(err))
	}
	return f
}

// embedFile returns the content of a file that a value embeds.
func (c *compilation) embedFile(from *node, x *syntax.Expr) (content string, ok bool) {
	where, err := c.beside(from.file, x.Text)
	if content, ok = c.embedded[where]; !ok && err == nil {
		var data []byte
		if _, _, data, err = c.find(where, maxRequest); err == nil {
			content = string(data)
			c.embedded[where] = content
		}
	}
	if err != nil {
		c.errorf(from, x.Span, "cannot embed %q: %v", x.Text, explain(err))
	}
	return content, err == nil
}

func explain(err error) error {
	if missing, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("there is no file %s. A path without a slash in front begins in the directory of the schema", shortened(missing.Path))
	}
	return err
}

// beside returns the place that a path in f stands for.
func (c *compilation) beside(f *file, name string) (place, error) {
	if strings.Contains(name, `\`) {
		return place{}, errors.New("separate directories with forward slashes")
	}
	if path.IsAbs(name) {
		return place{name: path.Clean(name)[1:]}, nil
	}
	at := place{f.folder, path.Join(path.Dir(f.name), name)}
	if !strings.HasPrefix(at.name+"/", "../") {
		return at, nil
	}
	for _, folder := range c.Imports {
		folder, _ = filepath.Abs(folder)
		rel, err := filepath.Rel(folder, filepath.Join(f.folder, filepath.FromSlash(at.name)))
		if err == nil && filepath.IsLocal(rel) {
			return place{folder, filepath.ToSlash(rel)}, nil
		}
	}
	return place{}, fmt.Errorf("it is outside of the directory %s, in which the paths of schemas begin: "+
		"add a directory above both files to the import directories, or copy the file", strings.TrimPrefix(f.folder, standard))
}

// load returns the schema at a place. It parses each file once, by whatever paths it is reached.
func (c *compilation) load(wanted place) (*file, error) {
	if f := c.imported[wanted]; f != nil {
		return f, nil
	}
	at, abs, text, err := c.find(wanted, syntax.MaxSize)
	if err != nil {
		return nil, err
	}
	key, shown := standard+at.name, "/"+at.name
	if abs != "" {
		real, _ := filepath.EvalSymlinks(abs)
		key, shown = cmp.Or(real, abs), shortened(abs)
	}
	f := c.byPath[key]
	info, _ := os.Stat(abs)
	for _, other := range c.byPath { // Hard links have paths of their own.
		if f == nil && os.SameFile(info, other.info) {
			f = other
		}
	}
	if f == nil {
		f = &file{place: at, path: abs, info: info}
		c.byPath[key] = f
		c.parse(f, shown, text)
	}
	c.imported[wanted] = f
	return f, nil
}

func (c *compilation) parse(f *file, name string, text []byte) {
	var err error
	f.File, err = syntax.Parse(name, text)
	all, _ := errors.AsType[syntax.Errors](err)
	for _, e := range all {
		c.add(e)
	}
	f.root = &node{Decl: f.Root, file: f}
	switch {
	case f.Root.Number != nil:
		f.root.id = f.Root.Number.Int
		c.register(f.root)
	case !hasBadMember(f.Root):
		c.errorf(f.root, syntax.Span{}, "the file has no id: begin it with this line, which has a new one: %s;", syntax.NewID())
	}
}

// find reads the file at a place. abs is "" for a standard file.
func (c *compilation) find(wanted place, limit int64) (at place, abs string, content []byte, err error) {
	folders := []string{wanted.folder}
	if wanted.folder == "" {
		folders = slices.Concat(c.Imports, []string{standard}, systemFolders)
	}
	for _, folder := range folders {
		if folder == standard {
			abs = ""
			content, err = standardFiles.ReadFile("std/" + wanted.name)
		} else {
			folder, _ = filepath.Abs(folder)
			abs = filepath.Join(folder, filepath.FromSlash(wanted.name))
			content, err = c.read(abs, limit)
		}
		if wanted.folder != "" || !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			return place{folder, wanted.name}, abs, content, err
		}
	}
	if c.Locate == nil {
		return at, "", nil, errors.New("none of the import directories has it")
	}
	if abs, err = c.Locate("/" + wanted.name); err != nil {
		return at, "", nil, err
	}
	abs, _ = filepath.Abs(abs)
	content, err = c.read(abs, limit)
	return place{name: wanted.name}, abs, content, err // Its relative imports come here again.
}

func (c *compilation) read(file string, limit int64) ([]byte, error) {
	if c.ReadFile == nil {
		return osutil.ReadSmall(file, limit)
	}
	content, err := c.ReadFile(file)
	if int64(len(content)) > limit {
		return nil, fmt.Errorf("%s: want at most %d bytes", file, limit)
	}
	return content, err
}

// shortened returns a path from the current folder, if the file is below it.
func shortened(abs string) string {
	dir, _ := os.Getwd()
	if rel, err := filepath.Rel(dir, abs); err == nil && filepath.IsLocal(rel) {
		return rel
	}
	return abs
}
