package starter

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"

	"golang.org/x/mod/semver"
)

const modulePath = "github.com/vatwork/vatwork"

// Vatwork is a copy of Vatwork's source.
type Vatwork struct {
	Dir     string
	Version string // empty for a clone
}

// FindVatwork returns the source that vatgen was built from. It downloads a published version if necessary.
func FindVatwork() (Vatwork, error) {
	built := debug.Module{Path: modulePath}
	if info, ok := debug.ReadBuildInfo(); ok {
		built = *cmp.Or(info.Main.Replace, &info.Main)
	}
	if built.Sum == "" { // It was not built from a downloaded module.
		if dir := findClone(); dir != "" {
			return Vatwork{Dir: dir}, nil
		}
	}
	if !semver.IsValid(built.Version) || semver.Build(built.Version) != "" {
		built.Version = "latest"
	}
	cmd := exec.Command("go", "mod", "download", "-json", modulePath+"@"+built.Version)
	cmd.Dir, cmd.Env = os.TempDir(), append(os.Environ(), "GOWORK=off") // In a module, it would change go.sum.
	out, err := output(cmd)
	var download struct{ Dir, Version, Error string }
	_ = json.Unmarshal([]byte(out), &download) // If there is no JSON, err says why.
	if download.Error != "" {
		err = errors.New(download.Error)
	}
	if err != nil {
		return Vatwork{}, fmt.Errorf("%w\nTo use a clone of Vatwork instead, run \"go run ./cmd/vatgen init DIR\" there", err)
	}
	return Vatwork{download.Dir, download.Version}, nil
}

// findClone returns the clone that has this file, or "". With -trimpath, the file's path is unknown, so it returns the clone that the
// current directory belongs to or uses.
func findClone() string {
	_, file, _, _ := runtime.Caller(0)
	dir, _, _ := strings.Cut(file, "/cmd/vatgen/internal/starter/")
	if dir = filepath.FromSlash(dir); !filepath.IsAbs(dir) {
		dir, _ = goCommand(".", "list", "-mod=readonly", "-m", "-f", "{{with or .Replace .}}{{if not .Version}}{{.Dir}}{{end}}{{end}}", modulePath)
	}
	if dir == "" || !exists(Durable.dirIn(dir)) {
		return ""
	}
	return dir
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// goCommand runs the go command in dir, and returns its output.
func goCommand(dir string, args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Dir = dir
	return output(cmd)
}

func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %s", strings.Join(cmd.Args, " "), strings.TrimSpace(string(exit.Stderr)))
	}
	return strings.TrimSpace(string(out)), err
}
