package capability

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// ForwardersHeader names the metadata that holds the Forwarders of a call's idempotency key. vat.Metadata omits it.
const ForwardersHeader = "vatwork-forwarders"

// Forwarders lists digests of the durable objects that have passed an idempotency key on, in order. Keys are scoped to one
// object, so the same key from two objects stands for two calls. Those can differ anywhere in a chain of tail calls: the
// first object may be a router, and the last one a shared clerk.
//
// The digests are stored with outcomes, so they must not change.
type Forwarders []string

// foldAfter is the length from which further forwarders are hashed into the last digest.
const foldAfter = 8

func shortDigest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// With returns f followed by the object with an id.
func (f Forwarders) With(id string) Forwarders {
	if len(f) >= foldAfter {
		id += strings.Join(f[foldAfter-1:], "")
		f = f[:foldAfter-1]
	}
	return append(slices.Clip(f), shortDigest(id))
}

// Matches reports whether two calls with the same key can be attempts of one call: one has passed all forwarders of the other.
// A retry may skip some.
func (f Forwarders) Matches(other Forwarders) bool {
	if len(f) > len(other) {
		f, other = other, f
	}
	for _, digest := range other {
		if len(f) > 0 && f[0] == digest {
			f = f[1:]
		}
	}
	return len(f) == 0
}

// Header returns the value of ForwardersHeader. It names the key, because a tail call with a new key still inherits the header.
func (f Forwarders) Header(key string) string { return shortDigest(key) + " " + strings.Join(f, " ") }

// ParseForwarders is the reverse of Header. It returns nil if the header belongs to another key.
func ParseForwarders(header, key string) Forwarders {
	digests := strings.Fields(header)
	if len(digests) == 0 || digests[0] != shortDigest(key) {
		return nil
	}
	return digests[1:]
}
