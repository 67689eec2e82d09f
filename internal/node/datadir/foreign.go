package datadir

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/vatwork/vatwork/internal/base/epochfile"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/node/setting"
)

// checkForeign refuses a directory in which a node's first start would overwrite another program's file. After that start,
// damage to these files must not keep the node from running. The node's other files are parsed before they are written.
func checkForeign(folder string) error {
	if epoch, _ := epochfile.Last(filepath.Join(folder, epochName)); epoch > 0 {
		return nil
	}
	for _, name := range []string{lockName, contactsName, ownersName} {
		if isForeign(folder, name) {
			return setting.Errorf("{Data}: %s is not a node's file, and the node would overwrite it: give the node a directory of its own, or move the file",
				filepath.Join(folder, name))
		}
	}
	return nil
}

// isForeign reports whether the lock, contacts or owners file exists, and has content that no node writes there.
func isForeign(folder, name string) bool {
	path := filepath.Join(folder, name)
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return err == nil && name != lockName // openLock has its own errors.
	}
	f, err := osutil.OpenRegular(path, os.O_RDONLY|osutil.NoFollow, 0)
	if err != nil {
		return name != lockName
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, 64<<10)) // Windows can't read the lock of a running node.
	switch text := string(head); name {
	case lockName:
		return strings.Trim(text, "0123456789\n") != ""
	case ownersName:
		return text != "" && !strings.HasPrefix(text, `{"Cluster":`)
	default:
		seeds, addresses, _ := strings.Cut(text, "\n")
		if addresses == "" {
			addresses = seeds
		}
		for address := range strings.FieldsSeq(addresses) {
			if _, port, err := net.SplitHostPort(address); err != nil || port == "" || strings.Trim(port, "0123456789") != "" {
				return true
			}
		}
		return false
	}
}
