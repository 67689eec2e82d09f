package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestForeignFiles opens directories with a user's file that has the name of a node's file.
func TestForeignFiles(t *testing.T) {
	for _, name := range []string{lockName, contactsName, ownersName} {
		for _, text := range []string{"alice", "name: alice\nphone: 555\n", `{"alice": 1}`} {
			dir := t.TempDir()
			path := filepath.Join(dir, name)
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			_, _, checked := Check(dir, true)
			f, opened := Open(dir, true)
			if opened == nil {
				f.Close()
			}
			for _, err := range []error{checked, opened} {
				if err == nil || !strings.Contains(err.Error(), path+" is not a node's file") {
					t.Errorf("with %q in %s, the error is %v", text, name, err)
				}
			}
		}
	}
}

// TestOwnFiles reopens a directory without its epoch file, and with damaged files. Earlier versions had no owners file,
// so that one may be a user's even in a node's directory.
func TestOwnFiles(t *testing.T) {
	dir := t.TempDir()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	f, err := Open(dir, true)
	must(err)
	must(f.Sign(), f.SaveContacts([]string{"seed"}, []string{"127.0.0.1:1", "[::1]:2"}), f.SaveOwners([]byte(`{"Cluster":""}`)), f.Close())

	f, err = Open(dir, true)
	must(err)
	_, err = f.NextEpoch()
	must(err, f.SaveOwners([]byte(`{"Cluster":"other"}`)), f.Close())
	for _, name := range []string{lockName, contactsName, ownersName} {
		must(os.WriteFile(filepath.Join(dir, name), []byte("alice"), 0o600))
	}

	f, err = Open(dir, true)
	must(err)
	defer f.Close()
	err = f.SaveOwners([]byte(`{"Cluster":""}`))
	if text, _ := f.Owners(); err == nil || string(text) != "alice" {
		t.Errorf("SaveOwners() = %v, and the file has %q, want an error and no change", err, text)
	}
}
