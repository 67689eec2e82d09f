package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// Owners returns what SaveOwners saved in an earlier run, or nil.
func (f *Folder) Owners() ([]byte, error) {
	text, err := osutil.ReadSmall(filepath.Join(f.path, ownersName), 2*maxBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// SaveOwners saves the table of package owners.
func (f *Folder) SaveOwners(text []byte) error {
	path := filepath.Join(f.path, ownersName)
	if isForeign(f.path, ownersName) { // Earlier versions didn't use the name.
		return fmt.Errorf("%s is damaged or not a node's file: move it away, and restart the node", path)
	}
	return osutil.ReplaceFile(path, text)
}
