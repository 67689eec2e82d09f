//go:build unix

package command

import (
	"bytes"
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/robot/robotapi"
	"github.com/vatwork/vatwork/internal/testutil/vaultapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A vault returns itself, with all its methods.
type vault struct{ vaultapi.VaultServer }

func (vault) Open(context.Context) error { return nil }

func (vault) Look(ctx context.Context, _ uint32) (uint32, error) {
	return uint32(len(vat.Metadata(ctx)["tenant"])), nil
}

func (vault) Itself(ctx context.Context) (vaultapi.Window, error) {
	return vat.Self[vaultapi.Window](ctx), nil
}

// TestCallLink calls a saved reference with nothing but its URI, and tries to get to a method that it forbids.
func TestCallLink(t *testing.T) {
	v := newVillage(t)
	node, err := vatwork.Start(t.Context(), vatwork.Config{
		Name: "store", Data: v.data("store"), Logger: slog.New(slog.DiscardHandler), Schemas: []func(*schemas.Registry){vaultapi.RegisterSchema},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	vaults := saved.KindOf("vault", vaultapi.VaultMethods, func(context.Context, robotapi.Recipe) (vaultapi.VaultServer, error) { return vault{}, nil })
	store, err := saved.Open(t.Context(), node, saved.Options{}, vaults)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	keyFile := filepath.Join(node.Data(), "alice.pem")
	key, err := transport.LoadIdentity(keyFile)
	if err != nil {
		t.Fatal(err)
	}
	uri, err := vaults.Save(t.Context(), robotapi.Recipe{}, saved.Only(vaultapi.VaultMethods, "look", "itself"))
	if err != nil {
		t.Fatal(err)
	}
	hers, err := store.Share(t.Context(), uri, saved.For(key.ID()))
	if err != nil {
		t.Fatal(err)
	}
	want := func(code int, says string, args ...string) {
		t.Helper()
		var out bytes.Buffer
		if got := execute(t.Context(), args, &out, &out); got != code || !strings.Contains(out.String(), says) {
			t.Errorf("vatnode %q: exit code %d, want %d, saying %q:\n%s", args, got, code, says, &out)
		}
	}
	want(exitOK, `{"count": 3}`, "call", uri, "itself", ".", "look", "--metadata", "tenant=abc")
	want(exitOK, "look @0", "describe", uri)
	want(exitFailed, string(vat.Forbidden), "call", uri, "open")
	want(exitFailed, string(vat.Forbidden), "call", uri, "itself", ".", "hidden")
	want(exitFailed, "is not for the vat", "call", hers, "look")
	want(exitOK, `{"count": 0}`, "call", hers, "look", "--key", keyFile)
	v.want(exitFailed, string(vat.Forbidden), "store", "call", uri, "open")
	v.want(exitOK, "Window.look,Window.itself", "store", "saved", "list")
	v.want(exitOK, "", "store", "saved", "revoke", uri)
	want(exitFailed, "revoked", "call", uri, "look")
}
