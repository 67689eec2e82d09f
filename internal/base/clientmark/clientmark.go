package clientmark

import (
	"crypto/rand"
	"strings"
)

const prefix = "client!"

// New returns a marker, the first address in a listening client's Hello. It can't be dialed. Introducers copy it
// into contacts along with the real addresses, so a recipient knows before its first dial that the host is a client. Its random
// part distinguishes a client from its replacement with the same key.
func New() string { return prefix + rand.Text()[:10] }

// Is reports whether address is a marker.
func Is(address string) bool { return strings.HasPrefix(address, prefix) }

// A Flag is embedded in transport.Config. It has no exported fields or methods to promote.
type Flag struct{ isSet bool }

func (f *Flag) flag() *Flag { return f }

// A Config is a *transport.Config.
type Config interface{ flag() *Flag }

// Set marks c as a client's configuration.
func Set(c Config) { c.flag().isSet = true }

// IsSet reports whether Set was called.
func IsSet(c Config) bool { return c.flag().isSet }
