package command

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf16"

	"github.com/vatwork/vatwork/transport"
)

// TestIDOfKey prints the id of a key file as people save and copy it.
func TestIDOfKey(t *testing.T) {
	folder := t.TempDir()
	path := filepath.Join(folder, keyFile)
	key, err := transport.LoadIdentity(path)
	if err != nil {
		t.Fatal(err)
	}
	clean, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	ofWindows := strings.ReplaceAll(string(clean), "\n", "\r\n")
	wide := []byte("\xff\xfe")
	for _, x := range utf16.Encode([]rune(ofWindows)) {
		wide = append(wide, byte(x), byte(x>>8))
	}
	for name, c := range map[string]struct {
		text string
		says string // instead of the id
	}{
		"clean":              {string(clean), ""},
		"Windows":            {"\ufeff" + ofWindows, ""},
		"PowerShell":         {string(wide), ""},
		"UTF-16 without BOM": {string(wide[2:]), "save it as UTF-8"},
		"a certificate":      {strings.ReplaceAll(string(clean), "PRIVATE KEY", "CERTIFICATE"), `a PEM block of type "CERTIFICATE"`},
		"an id":              {string(key.ID()), "want the key.pem of a data directory"},
		"nothing":            {"", "want the key.pem of a data directory"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "x")
			if err := os.WriteFile(file, []byte(c.text), 0o644); err != nil { // Others may read it, too.
				t.Fatal(err)
			}
			var out bytes.Buffer
			code := execute(t.Context(), []string{"id", file}, &out, &out)
			if c.says == "" && (code != exitOK || out.String() != string(key.ID())+"\n") || c.says != "" && (code != exitFailed || !strings.Contains(out.String(), c.says)) {
				t.Errorf("exit code %d, saying %s", code, &out)
			}
		})
	}
	var out bytes.Buffer
	var got status
	if code := execute(t.Context(), []string{"id", folder, "--json"}, &out, &out); code != exitOK || json.Unmarshal(out.Bytes(), &got) != nil || got.ID != string(key.ID()) {
		t.Errorf("the id of a data folder: exit code %d, saying %s", code, &out)
	}
	out.Reset()
	if code := execute(t.Context(), []string{"id", filepath.Join(folder, "none")}, &out, &out); code != exitFailed || !strings.Contains(out.String(), "when it first starts") {
		t.Errorf("the id of a file that is missing: exit code %d, saying %s", code, &out)
	}
}

// createID runs vatnode id --create.
func createID(t *testing.T, path string) (output string, code int) {
	var out bytes.Buffer
	code = execute(t.Context(), []string{"id", "--create", path}, &out, &out)
	return out.String(), code
}

// TestCreateKey has several commands create the same key at once. All print the ID that Dial then uses.
func TestCreateKey(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "new")
	path := filepath.Join(folder, "worker.pem")
	var commands sync.WaitGroup
	outputs := make([]string, 16)
	for i := range outputs {
		commands.Go(func() { outputs[i], _ = createID(t, path) })
	}
	commands.Wait()
	for name, want := range map[string]os.FileMode{folder: 0o700, path: 0o600} {
		if info, err := os.Stat(name); err != nil {
			t.Fatalf("%v; the first command said %s", err, outputs[0])
		} else if got := info.Mode().Perm(); got != want && runtime.GOOS != "windows" {
			t.Errorf("%s has the mode %o, want %o", name, got, want)
		}
	}
	key, err := transport.LoadIdentity(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, got := range outputs {
		if got != string(key.ID())+"\n" {
			t.Errorf("a command has printed %q, and the key is %s", got, key.ID())
		}
	}
	if files, _ := os.ReadDir(folder); len(files) != 1 {
		t.Errorf("the directory has %v, want only the key", files)
	}
}

// TestCreateKeyChangesNothing names things that exist already, and directories.
func TestCreateKeyChangesNothing(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("symbolic links need privileges")
	}
	folder := t.TempDir()
	t.Chdir(folder)
	key, err := transport.LoadIdentity("key")
	if err := errors.Join(err, os.Chmod("key", 0o640), os.WriteFile("notes", []byte("notes"), 0o640), os.WriteFile("empty", nil, 0o600),
		os.Symlink("key", "link"), os.Symlink("missing", "dangling"), os.Mkdir("folder", 0o700)); err != nil {
		t.Fatal(err)
	}
	state := func() (all []string) {
		_ = filepath.Walk(folder, func(path string, info os.FileInfo, _ error) error {
			text, _ := os.ReadFile(path)
			all = append(all, fmt.Sprint(path, info.Mode(), text))
			return nil
		})
		return all
	}
	before := state()
	for path, want := range map[string]string{
		"key": string(key.ID()), "notes": "has no PEM block", "empty": "has no PEM block", "link": "is a symbolic link",
		"dangling": "is a symbolic link", "folder": "names a directory", "missing/": "names a directory", "notes/key": "not a directory",
	} {
		if got, code := createID(t, path); !strings.Contains(got, want) || (code == exitOK) != (path == "key") {
			t.Errorf("%s: exit code %d, saying %s; want %q", path, code, got, want)
		}
		if after := state(); !slices.Equal(after, before) {
			t.Fatalf("%s: the files have changed from %q to %q", path, before, after)
		}
	}
}
