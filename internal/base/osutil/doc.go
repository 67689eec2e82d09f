// Package osutil hides differences between operating systems: error numbers, file locks, and access
// rights.
package osutil
