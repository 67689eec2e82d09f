//go:build unix

package epochfile

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// TestPipe puts a named pipe in place of the epoch file. Next must not wait for a writer.
func TestPipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "epoch")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if epoch, err := Next(path); epoch != 0 || !errors.Is(err, osutil.ErrIrregular) {
		t.Errorf("Next() = %d, %v, want %v", epoch, err, osutil.ErrIrregular)
	}
}
