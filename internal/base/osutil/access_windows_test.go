package osutil

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/windows"
)

// In a folder that is open to all, only this user can access private files and folders.
func TestPrivate(t *testing.T) {
	open := filepath.Join(t.TempDir(), "open")
	if err := os.Mkdir(open, 0o700); err != nil {
		t.Fatal(err)
	}
	setAccess(t, open, "D:P(A;OICI;FA;;;WD)")
	file, folder := filepath.Join(open, "file"), filepath.Join(open, "folder")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wantOpenTo(t, file, "everyone")
	if err := MakePrivate(file); err != nil {
		t.Fatal(err)
	}
	wantOpenTo(t, file, "")
	for range 2 { // The second time, it exists.
		if err := MkdirPrivate(folder); err != nil {
			t.Fatal(err)
		}
	}
	wantOpenTo(t, folder, "")
	if err := MkdirPrivate(file); err == nil {
		t.Error("MkdirPrivate of a file = nil, want an error")
	}
}

// setAccess gives a file or folder the access rights of a string in SDDL.
func setAccess(t *testing.T, path, rights string) {
	t.Helper()
	descriptor, err := windows.SecurityDescriptorFromString(rights)
	if err != nil {
		t.Fatal(err)
	}
	list, _, err := descriptor.DACL()
	if err != nil {
		t.Fatal(err)
	}
	if err := windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION, nil, nil, list, nil); err != nil {
		t.Fatal(err)
	}
}

func wantOpenTo(t *testing.T, path, want string) {
	t.Helper()
	if got, err := OpenTo(path, Read|Write); err != nil || got != want {
		t.Errorf("OpenTo(%s) = %q, %v, want %q", path, got, err, want)
	}
}
