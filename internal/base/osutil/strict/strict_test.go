package strict

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	const sticky = fs.ModeSticky
	for _, tt := range []struct {
		name         string
		parent, file fs.FileMode
		group, owner int // of the file, where the test runs as root
		says         string
	}{
		{name: "closed", parent: 0o700, file: 0o600},
		{name: "readable", parent: 0o755, file: 0o644},
		{name: "file writable by all", parent: 0o755, file: 0o646, says: "chmod go-w"},
		{name: "file writable by a group", parent: 0o755, file: 0o664, group: 12345, says: "chmod go-w"},
		{name: "folder writable by all", parent: 0o777, file: 0o600, says: "chmod go-w"},
		{name: "sticky folder", parent: 0o777 | sticky, file: 0o600},
		{name: "file of another user", parent: 0o755, file: 0o600, owner: 12345, says: "belongs to user 12345"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if (tt.group != 0 || tt.owner != 0) && os.Geteuid() != 0 {
				t.Skip("only root gives files away")
			}
			parent := filepath.Join(t.TempDir(), "parent")
			file, link := filepath.Join(parent, "file"), filepath.Join(t.TempDir(), "link")
			if err := errors.Join(os.Mkdir(parent, 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
			if tt.group != 0 || tt.owner != 0 {
				if err := os.Chown(file, tt.owner, tt.group); err != nil {
					t.Fatal(err)
				}
			}
			if err := errors.Join(os.Chmod(file, tt.file), os.Chmod(parent, tt.parent), os.Symlink(file, link)); err != nil {
				t.Fatal(err)
			}
			for _, path := range []string{file, link} {
				err := Check(path)
				if tt.says == "" && err != nil || tt.says != "" && (err == nil || !strings.Contains(err.Error(), tt.says)) {
					t.Errorf("Check(%s) = %v, want it to say %q", path, err, tt.says)
				}
			}
		})
	}
}

func TestCheckParent(t *testing.T) {
	folder := t.TempDir()
	if err := os.Chmod(folder, 0o777|fs.ModeSticky); err != nil {
		t.Fatal(err)
	}
	if err := CheckParent(folder); err != nil {
		t.Errorf("CheckParent of a sticky folder = %v, want nil", err)
	}
	if err := Check(folder); err == nil {
		t.Error("Check of a sticky folder = nil, want an error: others could make files in it")
	}
}
