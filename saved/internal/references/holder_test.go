package references_test

import (
	"context"
	"testing"

	plain "github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/testutil/vaultapi"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// TestGuestMemory connects many programs with one link, and each takes all the memory that it gets. Together they count as one peer, so
// memory is left for the holder of another link.
func TestGuestMemory(t *testing.T) {
	cfg := configure(t, "host")
	cfg.Limits.PeerBytes = 1 << 20
	h := serve(t, cfg, Options{})
	h.isMany = true
	var grants []*vat.Grant
	join := func(uri string) (take func() int) {
		_, guest := dial[plain.Room](t, uri)
		room, err := Restore[plain.Room](t.Context(), guest, uri)
		if err != nil {
			t.Fatal(err)
		}
		return func() (n int) {
			for ; ; n++ {
				_, grant, err := vat.Narrow(t.Context(), guest.Vat(), room, vat.Only(vaultapi.VaultMethods))
				if err != nil {
					wantError(t, err, "PeerBytes")
					return n
				}
				grants = append(grants, grant)
			}
		}
	}
	uri := h.save(t, "plans")
	var greedy []func() int
	for range 6 {
		greedy = append(greedy, join(uri))
	}
	other, taken := join(h.save(t, "other")), 0
	for _, take := range greedy {
		taken += take()
	}
	if left := other(); left < taken/4 {
		t.Errorf("one link has got %d narrowed references, and the next one %d, want about half as many", taken, left)
	}
}

// A teller is a vault that tells who calls it.
type teller struct {
	vault
	callers chan transport.VatID
}

func (x teller) Open(ctx context.Context) error {
	x.callers <- vat.Caller(ctx).ID
	return nil
}

// TestCaller shows that a method learns which vat has called its saved reference.
func TestCaller(t *testing.T) {
	x := teller{callers: make(chan transport.VatID, 1)}
	kind := KindOf("vault", vaultapi.VaultMethods, func(context.Context, plain.Recipe) (vaultapi.VaultServer, error) { return x, nil })
	_, uri := serveRadio(t, nil, func(*radio) (AnyKind, func(context.Context) (string, error)) {
		return kind, func(ctx context.Context) (string, error) { return kind.Save(ctx, plain.Recipe{}) }
	})
	remote, guest := dial[vaultapi.Vault](t, uri)
	if err := remote.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := <-x.callers; got != guest.Vat().ID() {
		t.Errorf("vat.Caller() = %s, want %s", got, guest.Vat().ID())
	}
}
