package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// A SharedMark is the path of an empty file in a data directory. It says that the node has served a kind, or its saved references,
// from a shared database. Otherwise a start without that option would serve an empty file in their place.
type SharedMark string

// SharedMarkOf returns the mark for a kind, or for "saved.db".
func SharedMarkOf(folder, name string) SharedMark {
	return SharedMark(filepath.Join(folder, name+".shared"))
}

func (m SharedMark) IsSet() bool {
	_, err := os.Lstat(string(m))
	return err == nil
}

// Set creates the mark. It writes nothing if the mark exists, so that a node still restarts on a full disk.
func (m SharedMark) Set() error {
	if m.IsSet() {
		return nil
	}
	if err := osutil.ReplaceFile(string(m), nil); err != nil {
		return fmt.Errorf("saved: cannot record in the data directory that this node uses a shared database: %w", err)
	}
	return nil
}

// Clear deletes the mark. One that remains only causes another check.
func (m SharedMark) Clear() { _ = os.Remove(string(m)) }

// RefuseEmpty returns the error for a node that has used a shared database, and is now started without one.
func RefuseEmpty(what, option string, marks ...SharedMark) error {
	paths := make([]string, len(marks))
	for i, m := range marks {
		paths[i] = string(m)
	}
	return fmt.Errorf("saved: this node has served %s from a shared database, but %s is nil now, and its file doesn't have them. "+
		`Set that option, or migrate them with "vatnode saved export" and "import". To start without them, delete %s`,
		what, option, strings.Join(paths, " and "))
}
