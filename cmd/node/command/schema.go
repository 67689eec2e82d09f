package command

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/vatwork/vatwork/compiler"
	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
)

// maxRequest is many times the size of the largest schemas.
const maxRequest = 64 << 20

// readLimited reads a file or a pipe, up to a limit: a device may be endless.
func readLimited(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxRequest+1))
	if err == nil && len(content) > maxRequest {
		err = fmt.Errorf("it is larger than %d bytes: want a schema, or what \"vatgen compile -o-\" writes", maxRequest)
	}
	return content, err
}

// readSchema returns the CodeGeneratorRequest in a file, or compiles a file with declarations.
func readSchema(file string, folders []string) ([]byte, error) {
	if !strings.EqualFold(filepath.Ext(file), ".capnp") {
		content, err := readLimited(file)
		if err == nil && textfile.HasMark(content) {
			err = fmt.Errorf("it is a text, and no compiled schema: give the file NAME.capnp itself. If PowerShell has saved it, do that by: "+
				"cmd /c \"vatgen compile -o- FILE.capnp > %s\"", filepath.Base(file))
		}
		return content, err
	}
	if _, err := os.Stat(file); err != nil {
		return nil, err
	}
	root := []string{"/"} // No output is named after the file, so its relative imports may lead anywhere.
	result, err := compiler.Config{Imports: folders, Prefixes: root, AnyTargets: true, Locate: func(string) (string, error) {
		return "", errors.New("--import-path has to name the directory in which the path begins")
	}}.Compile(file)
	if err != nil {
		return nil, err
	}
	return result.Request.Message().Marshal()
}
