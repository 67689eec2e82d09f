package settings

import (
	"errors"
	"fmt"

	"github.com/vatwork/vatwork/internal/bytesize"
)

// A size is a number of bytes in a setting, such as 512MiB.
type size int

// With a few bytes, a node would refuse all calls, also those of commands. Whoever writes 512 means MiB.
const minSize = 1 << 20

// String implements pflag.Value.
func (s *size) String() string { return bytesize.Format(int(*s)) }

// Set implements pflag.Value.
func (s *size) Set(text string) error {
	n, ok := bytesize.Parse(text)
	if !ok || n == 0 {
		return errors.New("want a size such as 512MiB or 4GiB")
	}
	if n < minSize {
		return fmt.Errorf("want 1MiB or more, such as 512MiB: that is only %d bytes", n)
	}
	*s = size(n)
	return nil
}

// Type implements pflag.Value.
func (*size) Type() string { return "size" }
