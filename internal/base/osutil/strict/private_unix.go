//go:build unix

package strict

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

const (
	groupMayRead    = 0o040
	groupMayAccess  = 0o070
	othersMayAccess = 0o007
)

// CheckOwner returns an *AccessError if a file belongs to a user other than this one and root, who then knows its contents.
// info must be from the open file, because path may lead to another file by now.
func CheckOwner(path string, info fs.FileInfo) error {
	file := info.Sys().(*syscall.Stat_t)
	if isTrusted(file) {
		return nil
	}
	return &AccessError{"belongs to " + userName(int(file.Uid)), fmt.Sprintf("chown %d %s", os.Geteuid(), path)}
}

// CheckSecret returns an *AccessError if a user other than this one and root can read or change a file.
func CheckSecret(path string, info fs.FileInfo) error {
	if err := CheckOwner(path, info); err != nil {
		return err
	}
	file := info.Sys().(*syscall.Stat_t)
	return checkMode(path, info.Mode().Perm(), isOwn(file), isGroupOfPod(int(file.Gid)))
}

// checkMode checks the mode of a secret that belongs to this user, or to root. A group may read a file of root if another user runs
// this process, or if only the containers of this pod are in the group: Kubernetes mounts secrets this way if the pod has an fsGroup.
func checkMode(path string, mode fs.FileMode, isOwn, isOfPod bool) error {
	forbidden := fs.FileMode(groupMayAccess | othersMayAccess)
	if !isOwn || isOfPod {
		forbidden &^= groupMayRead
	}
	if mode&forbidden == 0 {
		return nil
	}
	remedy := "chmod 600 " + path
	if !isOwn {
		remedy = fmt.Sprintf("chown %d %s && %s", os.Geteuid(), path, remedy)
	}
	return &AccessError{fmt.Sprintf("has mode %04o, so other users can access it", mode),
		remedy + " (in Kubernetes, set defaultMode: 0400 for its volume)"}
}

// Reclaim removes the access of the group to a private file of this user. Kubernetes gives all files of a volume to the
// fsGroup of a pod, each time it mounts the volume. A file that all users can access stays as it is, because no mount does
// that: CheckSecret refuses it.
func Reclaim(f *os.File) {
	info, err := f.Stat()
	if err != nil {
		return
	}
	mode := info.Mode()
	if mode.IsRegular() && isOwn(info.Sys().(*syscall.Stat_t)) && mode&groupMayAccess != 0 && mode&othersMayAccess == 0 {
		_ = f.Chmod(mode &^ groupMayAccess)
	}
}

// ReclaimFolder is like Reclaim, for a folder that has a file of this user under the name kept. Other folders may be shared
// on purpose. If another user has already created files in the folder, it stays open, and Check refuses it.
func ReclaimFolder(path, kept string) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return
	}
	mode := info.Mode()
	if !isOwn(info.Sys().(*syscall.Stat_t)) || mode&groupMayWrite == 0 || mode&othersMayWrite != 0 || !hasOwn(path, kept) {
		return
	}
	if f.Chmod(mode&^groupMayAccess) == nil && !hasOnlyTrusted(f) {
		_ = f.Chmod(mode) // so that Check refuses it
	}
}

// IsLinkOfRoot reports whether path is a symbolic link that belongs to root, and this user is not root. Kubernetes puts
// secrets behind such links.
func IsLinkOfRoot(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0 && info.Sys().(*syscall.Stat_t).Uid == 0 && os.Geteuid() != 0
}

// hasOwn reports whether a folder has a file of this user under name.
func hasOwn(folder, name string) bool {
	info, err := os.Lstat(filepath.Join(folder, name))
	return err == nil && isOwn(info.Sys().(*syscall.Stat_t))
}

// hasOnlyTrusted reports whether all files in a folder belong to this user or to root.
func hasOnlyTrusted(folder *os.File) bool {
	entries, err := folder.ReadDir(-1)
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || !isTrusted(info.Sys().(*syscall.Stat_t)) {
			return false
		}
	}
	return err == nil
}
