package main

import (
	"bytes"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vatwork/vatwork/compiler"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/schema/syntax"
)

// commands are the words that can follow "vatgen".
var commands = map[string]func(args []string, in io.Reader, out io.Writer) error{
	"init": initProgram, "id": printID, "fmt": format, "compile": compile,
}

func printID(args []string, _ io.Reader, out io.Writer) error {
	if len(args) > 0 {
		return errors.New("id takes no arguments: it prints the first line for a new schema")
	}
	_, err := fmt.Fprintf(out, "%s;\n", syntax.NewID())
	return err
}

// compile runs plugins. Its flags are those of "capnp compile", where a value can touch its flag, as in -oc++.
func compile(args []string, _ io.Reader, out io.Writer) error {
	config := compiler.Config{Locate: func(string) (string, error) {
		return "", errors.New("there is no such file. If it exists, name the directory in which its path begins, as in -I DIR")
	}}
	flags := pflag.NewFlagSet("vatgen compile", pflag.ExitOnError)
	plugins := flags.StringArrayP("output", "o", nil, "run `PLUGIN[:DIR]`: the program capnpc-PLUGIN, or a path, in that directory. "+
		"With -, print the request for plugins")
	flags.StringArrayVarP(&config.Imports, "import-path", "I", nil, "a `directory` with schemas that are imported by a path with a slash in front")
	flags.StringArrayVar(&config.Prefixes, "src-prefix", nil, "leave this `directory` out of the paths of the files that plugins write")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() == 0 || len(*plugins) == 0 {
		return errors.New(`which schema, and which plugin? As in "vatgen compile -o c++ greeting.capnp"`)
	}
	result, err := config.Compile(flags.Args()...)
	if err != nil {
		return err
	}
	request, err := result.Request.Message().Marshal()
	if err != nil {
		return err
	}
	for _, plugin := range *plugins {
		if err := runPlugin(plugin, request, out); err != nil {
			return fmt.Errorf("-o %s: %w", plugin, err)
		}
	}
	return nil
}

func runPlugin(plugin string, request []byte, out io.Writer) (err error) {
	if plugin == "-" {
		_, err := out.Write(request)
		return err
	}
	volume := filepath.VolumeName(plugin)
	program, dir, _ := strings.Cut(plugin[len(volume):], ":")
	if info, err := os.Stat(dir); dir != "" && (err != nil || !info.IsDir()) {
		return fmt.Errorf("there is no directory %s: create it first", dir)
	}
	if filepath.Base(program) == program {
		program = "capnpc-" + program
	} else if program, err = filepath.Abs(volume + program); err != nil {
		return err
	}
	cmd := exec.Command(program)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = dir, bytes.NewReader(request), out, os.Stderr
	if err = cmd.Run(); errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("%s is not in PATH: install it, or give its path", program)
	}
	return err
}

// format formats files, the schemas below folders, or else its input.
func format(args []string, in io.Reader, out io.Writer) error {
	flags := flag.NewFlagSet("vatgen fmt", flag.ExitOnError)
	list := flags.Bool("l", false, "list the files whose formatting differs, and do not print them")
	write := flags.Bool("w", false, "write the result to the files, and do not print it")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() == 0 && (*list || *write) {
		return errors.New(`which schemas? As in "vatgen fmt -w ."`)
	}
	if flags.NArg() == 0 {
		_, formatted, err := readAndFormat("<standard input>", in)
		if err == nil {
			_, err = out.Write(formatted)
		}
		return err
	}
	var all []error
	for _, root := range flags.Args() {
		if info, err := os.Stat(root); err == nil && info.IsDir() {
			root += string(filepath.Separator) // It may be a link.
		}
		_ = filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() && (file == root || filepath.Ext(file) == ".capnp" && d.Name()[0] != '.') { // Editors leave hidden files.
				err = formatFile(file, *list, *write, out)
			}
			all = append(all, err)
			return nil
		})
	}
	return errors.Join(all...)
}

func formatFile(file string, list, write bool, out io.Writer) error {
	f, err := osutil.OpenRegular(file, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	text, formatted, err := readAndFormat(file, f)
	switch f.Close(); {
	case err != nil:
	case !list && !write:
		_, err = out.Write(formatted)
	case !bytes.Equal(text, formatted):
		if list {
			fmt.Fprintln(out, file)
		}
		if write {
			err = replace(file, text, formatted)
		}
	}
	return err
}

func readAndFormat(name string, in io.Reader) (text, formatted []byte, err error) {
	if text, err = io.ReadAll(io.LimitReader(in, syntax.MaxSize+1)); err == nil {
		formatted, err = syntax.Format(name, text)
	}
	return text, formatted, err
}

// replace gives a file another content. It writes in place, which keeps the owner and the links, and respects the permissions. A copy has
// the old content meanwhile: a full disk must not cut a schema short.
func replace(file string, old, content []byte) error {
	f, err := osutil.OpenRegular(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	backup := file + "." + rand.Text()[:8]
	if err := osutil.ReplaceFile(backup, old); err != nil {
		return err
	}
	_, err = f.Write(content)
	if err := errors.Join(err, f.Truncate(int64(len(content))), f.Sync()); err != nil {
		return fmt.Errorf("%w: the schema is in %s now", err, backup)
	}
	return os.Remove(backup)
}
