package datadir

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/node/setting"
)

// TokenFile returns the path of the dashboard's default token, and creates it if it is missing.
func (f *Folder) TokenFile() (string, error) {
	path := filepath.Join(f.path, tokenName)
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = osutil.ReplaceFile(path, []byte(rand.Text()+"\n"))
	}
	if err != nil {
		return "", setting.Errorf("{Data}: %w", err)
	}
	reclaim(path)
	return path, nil
}
