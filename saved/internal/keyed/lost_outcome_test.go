package keyed

import (
	"errors"
	"testing"

	"github.com/vatwork/vatwork/vat"
)

// Receipts store a lost outcome only as text, so the texts that releases have written must stay recognizable.
func TestStoredTextsOfLostOutcome(t *testing.T) {
	for _, text := range []string{
		"an earlier call with this idempotency key has run and has no stored outcome: check its effect before you use a new key",
		"an earlier call with this idempotency key has made changes and has no stored outcome: check its effect before you use a new key",
	} {
		if !errors.Is(markLostOutcome(errors.New(text)), vat.KeyOutcomeLost) {
			t.Errorf("%q isn't recognized", text)
		}
	}
}
