package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/vatwork/vatwork/internal/osutil"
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
	return osutil.ReplaceFile(filepath.Join(f.path, ownersName), text)
}
