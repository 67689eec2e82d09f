package strict

import (
	"io/fs"
	"os"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// check looks only at the file or folder itself. Its access rights keep others from replacing it, unless they
// own a folder above it. In a shared folder, such as the root of a drive, all users may create files.
func check(path string, shared bool) error {
	if shared {
		return nil
	}
	group, err := osutil.OpenTo(path, osutil.Write)
	if err != nil || group == "" {
		return err
	}
	return &Error{path, "can be changed by " + group, osutil.CommandToClose(path)}
}

// CheckOwner does nothing here.
func CheckOwner(string, fs.FileInfo) error { return nil }

// CheckSecret returns an *AccessError if many users can read or change a file.
func CheckSecret(path string, _ fs.FileInfo) error {
	group, err := osutil.OpenTo(path, osutil.Read|osutil.Write)
	if err != nil || group == "" {
		return err
	}
	return &AccessError{"is open to " + group, osutil.CommandToClose(path)}
}

// Reclaim does nothing here: no mount changes access rights.
func Reclaim(*os.File) {}

// ReclaimFolder does nothing here.
func ReclaimFolder(string, string) {}

// IsLinkOfRoot returns false here.
func IsLinkOfRoot(string) bool { return false }
