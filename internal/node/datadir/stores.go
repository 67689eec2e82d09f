package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// Stores returns the content of the file known-stores, or nil if it is missing.
func (f *Folder) Stores() ([]byte, error) {
	text, err := osutil.ReadSmall(filepath.Join(f.path, storesName), maxBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}
