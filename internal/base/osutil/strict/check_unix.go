//go:build unix

package strict

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

const (
	groupMayWrite  = 0o020
	othersMayWrite = 0o002
)

func check(path string, shared bool) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return err
	}
	for {
		info, err := os.Lstat(path)
		if err != nil {
			return err
		}
		if err := checkOne(path, info, shared); err != nil {
			return err
		}
		parent := filepath.Dir(path)
		if parent == path {
			return nil
		}
		path, shared = parent, true
	}
}

// checkOne checks a single file or folder. In a shared folder with the sticky bit, users cannot
// replace each other's files.
func checkOne(path string, info fs.FileInfo, shared bool) error {
	owner := info.Sys().(*syscall.Stat_t)
	if !isTrusted(owner) {
		return &Error{path, "belongs to " + userName(int(owner.Uid)), "chown " + strconv.Itoa(os.Geteuid()) + " " + path}
	}
	mode := info.Mode()
	if shared && mode&fs.ModeSticky != 0 {
		return nil
	}
	if mode&othersMayWrite != 0 || mode&groupMayWrite != 0 && !isPrivateGroup(owner) {
		return &Error{path, fmt.Sprintf("has mode %04o", mode.Perm()), "chmod go-w " + path}
	}
	return nil
}

// isTrusted reports whether a file belongs to this user or to root.
func isTrusted(file *syscall.Stat_t) bool { return file.Uid == 0 || isOwn(file) }

func isOwn(file *syscall.Stat_t) bool { return int(file.Uid) == os.Geteuid() }

func userName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return "user " + u.Username
	}
	return "user " + strconv.Itoa(uid)
}
