package vatid

import (
	"crypto/ed25519"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/vatwork/vatwork/internal/base/vatnet"
)

const (
	KeyPrefix   = "ed25519:"
	PlainPrefix = "plain:"

	// MaxNameBytes limits the name in a plain ID.
	MaxNameBytes = 64
)

// Check returns an error unless id is well-formed.
func Check(id string) error {
	if digits, ok := strings.CutPrefix(id, KeyPrefix); ok {
		if _, ok := Key(id); !ok || strings.ToLower(digits) != digits {
			return fmt.Errorf("transport: vat id %.100q: want 64 lower-case hex digits after %q", id, KeyPrefix)
		}
		return nil
	}
	if name, ok := strings.CutPrefix(id, PlainPrefix); ok {
		return checkPlainName(name)
	}
	return fmt.Errorf("transport: vat id %.100q: want %q or %q in front", id, KeyPrefix, PlainPrefix)
}

// checkPlainName accepts visible ASCII without "/", which is safe in a log line, in an address, and
// in the path of an actor.
func checkPlainName(name string) error {
	if name == "" {
		return fmt.Errorf("transport: the name of a plain vat is empty")
	}
	if len(name) > MaxNameBytes {
		return fmt.Errorf("transport: the name of a plain vat has %d bytes, at most %d are allowed", len(name), MaxNameBytes)
	}
	if i := strings.IndexFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == '/' }); i >= 0 {
		return fmt.Errorf("transport: the name of a plain vat, %q, has an odd character at byte %d: want visible ASCII without %q", name, i, "/")
	}
	return nil
}

// OfKey returns the ID of the vat with the given public key.
func OfKey(key ed25519.PublicKey) string {
	var text [len(KeyPrefix) + 2*ed25519.PublicKeySize]byte // Each handoff decodes three ids.
	return string(hex.AppendEncode(append(text[:0], KeyPrefix...), key))
}

// Key returns the key that id stands for, and false for a plain or malformed id.
func Key(id string) (ed25519.PublicKey, bool) {
	digits, ok := strings.CutPrefix(id, KeyPrefix)
	if !ok {
		return nil, false
	}
	key, err := hex.DecodeString(digits)
	if err != nil || len(key) != ed25519.PublicKeySize {
		return nil, false
	}
	return key, true
}

// Encode writes id to dst. It fails if id is malformed.
func Encode(id string, dst vatnet.VatId) error {
	if err := Check(id); err != nil {
		return err
	}
	if key, ok := Key(id); ok {
		return dst.SetEd25519(key)
	}
	return dst.SetPlain(strings.TrimPrefix(id, PlainPrefix))
}

// Decode reads an id that a peer has sent. The result is well-formed.
func Decode(src vatnet.VatId) (string, error) {
	switch src.Which() {
	case vatnet.VatId_Which_ed25519:
		key, err := src.Ed25519()
		if err != nil {
			return "", fmt.Errorf("transport: vat id: %w", err)
		}
		if len(key) != ed25519.PublicKeySize {
			return "", fmt.Errorf("transport: vat id: a key of %d bytes, want %d", len(key), ed25519.PublicKeySize)
		}
		return OfKey(key), nil
	case vatnet.VatId_Which_plain:
		name, err := src.PlainBytes()
		if err != nil {
			return "", fmt.Errorf("transport: vat id: %w", err)
		}
		if err := checkPlainName(string(name)); err != nil {
			return "", err
		}
		return PlainPrefix + string(name), nil
	default:
		return "", fmt.Errorf("transport: vat id of an unknown kind, %d", uint16(src.Which()))
	}
}
