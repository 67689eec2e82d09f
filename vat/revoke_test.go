package vat_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/internal/testutil/vaultapi"
	"github.com/vatwork/vatwork/vat"
)

// relayed returns a relay in the vat at for x, as live references and saved.At are.
func (b *bank) relayed(at string, x vaultapi.Window) vaultapi.Window {
	live, relay := vat.NewRelay[vaultapi.Window](b.at(at).Vat)
	relay.Connect(vat.ToClient(nil, x))
	return live
}

// TestRevokeWaitsForHost revokes a reference while one of its calls is on the last link to Carol, who has the object
// but does not check the reference. Revoke returns only after the call and its cancellation have arrived.
func TestRevokeWaitsForHost(t *testing.T) {
	for name, narrow := range map[string]func(b *bank) (vaultapi.Window, *vat.Grant){
		"own relay": func(b *bank) (vaultapi.Window, *vat.Grant) { return b.narrow("bob", b.relayed("bob", b.whole)) },
		"relay of a peer": func(b *bank) (vaultapi.Window, *vat.Grant) {
			return b.narrow("alice", b.pass(b.relayed("bob", b.whole), "bob", "alice"))
		},
		"two relays": func(b *bank) (vaultapi.Window, *vat.Grant) {
			return b.narrow("alice", b.relayed("alice", b.pass(b.relayed("bob", b.whole), "bob", "alice")))
		},
		"narrowed twice": func(b *bank) (vaultapi.Window, *vat.Grant) {
			inner, _ := b.narrow("bob", b.relayed("bob", b.whole))
			return b.narrow("bob", inner)
		},
	} {
		for caller, givesUp := range map[string]bool{"waits": false, "gives up": true} {
			t.Run(name+"/the caller "+caller, func(t *testing.T) {
				inBank(t, func(b *bank) {
					x, grant := narrow(b)
					if err := look(b.Context(), x); err != nil {
						b.Fatal(err)
					}
					b.link("bob", "carol").Hold()
					ctx, cancel := context.WithCancel(b.Context())
					defer cancel()
					inBackground(func() error { return look(ctx, x) })
					if synctest.Wait(); givesUp {
						cancel()
						synctest.Wait()
					}
					revoked := inBackground(func() error { return grant.Revoke(b.Context()) })
					if synctest.Wait(); len(revoked) > 0 {
						b.Fatalf("Revoke() = %v while a call is on its way to the object", <-revoked)
					}
					b.link("bob", "carol").Free()
					if err := <-revoked; err != nil {
						b.Errorf("Revoke() = %v", err)
					}
				})
			})
		}
	}
}

// TestRevokeUnconfirmed revokes a reference whose object's vat has a call and does not answer.
func TestRevokeUnconfirmed(t *testing.T) {
	inBank(t, func(b *bank) {
		x, grant := b.narrow("bob", b.relayed("bob", b.resolved(b.whole)))
		b.link("bob", "carol").Hold()
		called := inBackground(func() error { return look(b.Context(), x) })
		synctest.Wait()
		if err := grant.Revoke(b.Context()); err == nil || !strings.Contains(err.Error(), "has not confirmed") {
			b.Errorf("Revoke() = %v, want an error", err)
		}
		b.wantCode("Look()", <-called, vat.Revoked)
		b.link("bob", "carol").Free()
		if err := grant.Revoke(b.Context()); err != nil {
			b.Errorf("a second Revoke() = %v", err)
		}
	})
}
