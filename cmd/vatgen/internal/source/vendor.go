package source

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

var modFlag = regexp.MustCompile(`-mod=(\w+)`)

// vendorOf returns the vendor directory from which the go command builds m, or "".
func vendorOf(m module) string {
	env, _ := run(m.dir, exec.Command("go", "env", "GOWORK", "GOFLAGS"))
	workspace, flags, _ := strings.Cut(env, "\n")
	if modes := modFlag.FindAllStringSubmatch(flags, -1); modes != nil && modes[len(modes)-1][1] != "vendor" {
		return ""
	}
	root, isWorkspace := m.dir, filepath.IsAbs(workspace)
	if isWorkspace {
		root = filepath.Dir(workspace)
	}
	list, err := os.ReadFile(filepath.Join(root, "vendor", "modules.txt"))
	if err != nil || strings.HasPrefix(string(list), "## workspace") != isWorkspace {
		return ""
	}
	return filepath.Join(root, "vendor")
}

// vendored returns the copy of a module or package in m's vendor directory, or "".
func (all *modules) vendored(m module, name string) string {
	if all.skipsVendor {
		return ""
	}
	if _, ok := all.vendors[m]; !ok {
		all.vendors[m] = vendorOf(m)
	}
	if dir := filepath.Join(all.vendors[m], filepath.FromSlash(name)); all.vendors[m] != "" && isFolder(dir) {
		return dir
	}
	return ""
}

// isVendored reports whether a file belongs to a dependency that was found in a vendor directory.
func (all *modules) isVendored(file string) bool {
	for _, dir := range all.fromVendor {
		if isBelow(dir, file) {
			return true
		}
	}
	return false
}
