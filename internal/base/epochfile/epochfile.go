package epochfile

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// Next returns a value for transport.Config.Epoch, and saves it in the file at path. The epoch is the time in nanoseconds,
// but always greater than the saved one, even if the clock was set back. Only one process at a time may use a path.
//
// If Next cannot write the file, it returns the epoch and the error: the epoch can be used,
// but a later start may get a smaller one if the clock is set back. If the file holds no epoch, it
// stays as it is, and Next returns 0 and an error.
func Next(path string) (uint64, error) {
	last, err := Last(path)
	if err != nil {
		return 0, err
	}
	next := max(uint64(time.Now().UnixNano()), last+1)
	if err := osutil.ReplaceFile(path, []byte(strconv.FormatUint(next, 10)+"\n")); err != nil {
		return next, fmt.Errorf("epoch file %s: %w", path, err)
	}
	return next, nil
}

// Last returns the epoch that Next saved, or 0 if there is no file.
func Last(path string) (uint64, error) {
	text, err := osutil.ReadSmall(path, 64)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("epoch file: %w", err)
	}
	last, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("epoch file %s: %w; remove it if this machine's clock is right", path, err)
	}
	return last, nil
}
