package osutil

import (
	"errors"
	"slices"
	"strings"
	"syscall"
)

// IsErrno reports whether err wraps one of the errors, under any number that this system uses for
// it.
func IsErrno(err error, errnos ...syscall.Errno) bool {
	return slices.ContainsFunc(errnos, func(errno syscall.Errno) bool {
		return slices.ContainsFunc(numbers(errno), func(number syscall.Errno) bool { return errors.Is(err, number) })
	})
}

// SaysErrno reports whether the text of err contains that of errno. Some libraries do not wrap errors.
func SaysErrno(err error, errno syscall.Errno) bool {
	return err != nil && slices.ContainsFunc(numbers(errno), func(number syscall.Errno) bool {
		return strings.Contains(err.Error(), number.Error())
	})
}
