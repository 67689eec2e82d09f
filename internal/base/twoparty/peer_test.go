package twoparty

import (
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/base/vatid"
)

type namedAddr string

func (namedAddr) Network() string  { return "unix" }
func (a namedAddr) String() string { return string(a) }

func TestIDIsPrintable(t *testing.T) {
	id := newID(namedAddr("/tmp/a b\n" + strings.Repeat("x", 200)))
	if name := strings.TrimPrefix(id, vatid.PlainPrefix); len(name) > vatid.MaxNameBytes || strings.ContainsAny(name, " \n") {
		t.Errorf("%q", id)
	}
}
