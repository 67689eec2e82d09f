//go:build unix

package strict

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestCheckMode(t *testing.T) {
	for _, tt := range []struct {
		name           string
		mode           fs.FileMode
		isOwn, isOfPod bool
		isAllowed      bool
	}{
		{"own", 0o600, true, false, true},
		{"own, readable by the group", 0o640, true, false, false},
		{"own, readable by the group of the pod", 0o440, true, true, true},
		{"own, writable by the group of the pod", 0o660, true, true, false},
		{"secret of Kubernetes with an fsGroup", 0o440, false, false, true},
		{"secret of Kubernetes by default", 0o644, false, false, false},
		{"secret of Docker by default", 0o444, false, false, false},
		{"of root, writable by the group", 0o460, false, false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := checkMode("key", tt.mode, tt.isOwn, tt.isOfPod)
			if (err == nil) != tt.isAllowed || err != nil && !strings.Contains(err.Error(), "defaultMode: 0400") {
				t.Errorf("checkMode(%04o) = %v, want allowed: %v, or what to do", tt.mode, err, tt.isAllowed)
			}
		})
	}
}

// Kubernetes gives a volume with an fsGroup to that group at each mount.
func TestReclaim(t *testing.T) {
	for mode, want := range map[fs.FileMode]fs.FileMode{
		0o600: 0o600, 0o660: 0o600, 0o640: 0o600, 0o770: 0o700,
		0o644: 0o644, 0o666: 0o666, // No mount does that.
	} {
		path := filepath.Join(t.TempDir(), "key")
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		Reclaim(f)
		f.Close()
		wantMode(t, path, want)
	}
}

func TestReclaimFolder(t *testing.T) {
	const setgid = fs.ModeSetgid
	for _, tt := range []struct {
		name       string
		files      string
		mode, want fs.FileMode
	}{
		{"of a node", "key.pem", 0o770 | setgid, 0o700 | setgid},
		{"of others", "notes", 0o770 | setgid, 0o770 | setgid},
		{"open to all", "key.pem", 0o777, 0o777},
		{"readable", "key.pem", 0o750, 0o750},
		{"with the file of another user", "key.pem foreign", 0o770, 0o770},
	} {
		t.Run(tt.name, func(t *testing.T) {
			folder := filepath.Join(t.TempDir(), "data")
			if err := os.Mkdir(folder, 0o700); err != nil {
				t.Fatal(err)
			}
			for _, name := range strings.Fields(tt.files) {
				path := filepath.Join(folder, name)
				if err := os.WriteFile(path, nil, 0o600); err != nil {
					t.Fatal(err)
				}
				if name == "foreign" {
					giveAway(t, path, 12345, -1)
				}
			}
			if err := os.Chmod(folder, tt.mode); err != nil {
				t.Fatal(err)
			}
			ReclaimFolder(folder, "key.pem")
			wantMode(t, folder, tt.want)
		})
	}
}

// The volumes of a pod belong to root and to the fsGroup of the pod, for which the image has no name.
func TestGroupOfPod(t *testing.T) {
	const fsGroup = 54321
	volume := filepath.Join(t.TempDir(), "volume")
	data := filepath.Join(volume, "data")
	if err := os.MkdirAll(data, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, folder := range []string{volume, data} {
		giveAway(t, folder, 0, fsGroup)
		if err := os.Chmod(folder, 0o770|fs.ModeSetgid); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		name, host string
		groups     []int
		isAllowed  bool
	}{
		{"in the pod", "10.96.0.1", []int{fsGroup}, true},
		{"without the group", "10.96.0.1", []int{54322}, false},
		{"in no pod", "", []int{fsGroup}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("KUBERNETES_SERVICE_HOST", tt.host)
			inGroups(t, tt.groups)
			if err := Check(data); (err == nil) != tt.isAllowed {
				t.Errorf("Check() = %v, want allowed: %v", err, tt.isAllowed)
			}
		})
	}
}

func giveAway(t *testing.T, path string, user, group int) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root gives files away")
	}
	if err := os.Chown(path, user, group); err != nil {
		t.Fatal(err)
	}
}

func wantMode(t *testing.T, path string, want fs.FileMode) {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode() &^ fs.ModeDir; got != want {
		t.Errorf("%s has mode %v, want %v", filepath.Base(path), got, want)
	}
}

// inGroups puts this process into groups, until the test ends.
func inGroups(t *testing.T, groups []int) {
	t.Helper()
	before, err := os.Getgroups()
	if err == nil {
		err = syscall.Setgroups(groups)
	}
	if err != nil {
		t.Skip("cannot change the groups of this process: ", err)
	}
	t.Cleanup(func() {
		if err := syscall.Setgroups(before); err != nil {
			t.Error(err)
		}
	})
}
