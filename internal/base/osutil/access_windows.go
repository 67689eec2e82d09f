package osutil

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/windows"
)

// MkdirPrivate creates a folder that only this user can access, and its parents, unless they exist. Files in
// the folder inherit its access rights.
func MkdirPrivate(path string) error {
	path = filepath.Clean(path)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	descriptor, err := private()
	if err != nil {
		return err
	}
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return err
	}
	attributes := &windows.SecurityAttributes{SecurityDescriptor: descriptor}
	attributes.Length = uint32(unsafe.Sizeof(*attributes))
	if err := windows.CreateDirectory(name, attributes); err != nil && !errors.Is(err, fs.ErrExist) {
		return &fs.PathError{Op: "mkdir", Path: path, Err: err}
	}
	return os.MkdirAll(path, 0o700) // fails if it is a file
}

// MakePrivate removes the access of all other users to a file of this user.
func MakePrivate(path string) error {
	if err := makePrivate(path); err != nil {
		return &fs.PathError{Op: "set access rights", Path: path, Err: err}
	}
	return nil
}

func makePrivate(path string) error {
	descriptor, err := private()
	if err != nil {
		return err
	}
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return err
	}
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	file, err := windows.CreateFile(name, windows.WRITE_DAC, share, nil, windows.OPEN_EXISTING, 0, 0)
	if err != nil {
		return err
	}
	err = windows.SetKernelObjectSecurity(file, windows.DACL_SECURITY_INFORMATION|windows.PROTECTED_DACL_SECURITY_INFORMATION, descriptor)
	return errors.Join(err, windows.CloseHandle(file))
}

// private returns the access rights of files for this user alone. As everywhere on Windows, the system and
// administrators have access, too.
func private() (*windows.SECURITY_DESCRIPTOR, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}
	return windows.SecurityDescriptorFromString("D:P(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)(A;OICI;FA;;;" + user.User.Sid.String() + ")")
}

// CommandToClose returns a command that removes the access of all other users to a file or folder.
func CommandToClose(path string) string {
	name := "%USERNAME%"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	rights := "F"
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		rights = "(OI)(CI)F" // also for its contents
	}
	return fmt.Sprintf(`icacls "%s" /inheritance:r /grant:r "%s:%s"`, path, name, rights)
}

// Ways to access a file or folder, for OpenTo.
const (
	Read  = windows.FILE_READ_DATA
	Write = windows.FILE_WRITE_DATA | windows.FILE_APPEND_DATA | windows.DELETE | windows.WRITE_DAC | windows.WRITE_OWNER | fileDeleteChild

	fileDeleteChild = 0x40
)

// OpenTo returns a group of many users that can access a file or folder in one of these ways, or "". It
// checks only the groups to which folders outside of home folders are usually open, not single users.
func OpenTo(path string, ways windows.ACCESS_MASK) (group string, err error) {
	descriptor, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return "", &fs.PathError{Op: "read access rights", Path: path, Err: err}
	}
	list, _, err := descriptor.DACL()
	if errors.Is(err, windows.ERROR_OBJECT_NOT_FOUND) || err == nil && list == nil {
		return "everyone", nil // Such a file has no access control, as on a memory stick.
	}
	if err != nil {
		return "", err
	}
	for i := range uint32(list.AceCount) {
		var entry *windows.ACCESS_ALLOWED_ACE
		if err := windows.GetAce(list, i, &entry); err != nil {
			return "", err
		}
		if entry.Header.AceType != windows.ACCESS_ALLOWED_ACE_TYPE || entry.Header.AceFlags&windows.INHERIT_ONLY_ACE != 0 || entry.Mask&ways == 0 {
			continue
		}
		switch who := (*windows.SID)(unsafe.Pointer(&entry.SidStart)); {
		case who.IsWellKnown(windows.WinWorldSid):
			return "everyone", nil
		case who.IsWellKnown(windows.WinAuthenticatedUserSid):
			return "all authenticated users", nil
		case who.IsWellKnown(windows.WinBuiltinUsersSid):
			return "all users of this machine", nil
		}
	}
	return "", nil
}
