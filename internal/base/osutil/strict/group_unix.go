//go:build unix

package strict

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"slices"
	"strconv"
	"syscall"
)

// isPrivateGroup reports whether nobody but the owner of a file, this user and root is in the group of
// the file.
func isPrivateGroup(file *syscall.Stat_t) bool {
	gid := int(file.Gid)
	return isGroupOf(int(file.Uid), gid) || isGroupOf(os.Geteuid(), gid) || isGroupOfPod(gid)
}

// isGroupOf reports whether a user is alone in a group. Many systems give each user a group of the same
// name, and let it write to all new files.
func isGroupOf(uid, gid int) bool {
	u, err := user.LookupId(strconv.Itoa(uid))
	if err != nil || u.Gid != strconv.Itoa(gid) {
		return false
	}
	g, err := user.LookupGroupId(u.Gid)
	return err == nil && g.Name == u.Username
}

// isGroupOfPod reports whether only the containers of this pod of Kubernetes have a group. The fsGroup of a
// pod is such a group: the image has no name for it. Kubernetes lets it write to the volumes of the pod.
func isGroupOfPod(gid int) bool {
	if os.Getenv("KUBERNETES_SERVICE_HOST") == "" { // which each container of a pod has
		return false
	}
	groups, err := os.Getgroups()
	if err != nil || !slices.Contains(append(groups, os.Getegid()), gid) {
		return false
	}
	_, err = user.LookupGroupId(strconv.Itoa(gid))
	_, isUnnamed := errors.AsType[user.UnknownGroupIdError](err)
	return isUnnamed || errors.Is(err, fs.ErrNotExist) // Small images have no list of groups.
}
