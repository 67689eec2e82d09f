package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/vatwork/vatwork/internal/osutil"
)

// Stores returns what SaveStores saved in an earlier run, or nil.
func (f *Folder) Stores() ([]byte, error) {
	text, err := osutil.ReadSmall(filepath.Join(f.path, storesName), maxBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// SaveStores saves the table of package knownstores.
func (f *Folder) SaveStores(text []byte) error {
	path := filepath.Join(f.path, storesName)
	if isForeign(f.path, storesName) { // Earlier versions didn't use the name.
		return fmt.Errorf("%s is damaged or not a node's file: move it away, and restart the node", path)
	}
	return osutil.ReplaceFile(path, text)
}
