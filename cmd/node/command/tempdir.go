package command

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/settings"
)

// ensureTempDir makes os.TempDir writable. In a container with a read-only root file system only the node's volume is,
// so this process and its children then use the data directory. data is the value of --data, or "".
func ensureTempDir(data string) error {
	f, err := os.CreateTemp("", "vatnode-*.tmp")
	if err == nil {
		f.Close()
		return os.Remove(f.Name())
	}
	if data = cmp.Or(data, os.Getenv(settings.Variable("data"))); data == "" {
		return fmt.Errorf("this command needs temporary files: set TMPDIR to a writable directory: %w", err)
	}
	if data, err = filepath.Abs(data); err != nil {
		return err
	}
	if err := osutil.MkdirPrivate(data); err != nil {
		return err
	}
	return os.Setenv("TMPDIR", data)
}
