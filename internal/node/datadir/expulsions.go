package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/node/setting"
)

// Expulsions returns the expulsions of an earlier run, or nil. They are kept in case the whole cluster stops.
func (f *Folder) Expulsions() ([]byte, error) {
	decisions, err := osutil.ReadSmall(filepath.Join(f.path, expulsionsName), maxBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, setting.Errorf("{Data}: %w", err)
	}
	return decisions, nil
}

// SaveExpulsions saves the result of cluster.Node.Decisions.
func (f *Folder) SaveExpulsions(decisions []byte) error {
	return osutil.ReplaceFile(filepath.Join(f.path, expulsionsName), decisions)
}

// ExplainExpulsions adds to err what to do about a malformed file of expulsions.
func (f *Folder) ExplainExpulsions(err error) error {
	if bad, ok := errors.AsType[*cluster.ConfigError](err); ok && bad.Field == "Decisions" {
		return fmt.Errorf("%s: %w; remove the file, and expel the vats again that must stay out",
			filepath.Join(f.path, expulsionsName), err)
	}
	return err
}
