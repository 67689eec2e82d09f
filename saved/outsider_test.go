package saved

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/vat"
)

// TestOutsiderCannotErase pipelines calls on a lookup, so a member forwards them.
func TestOutsiderCannotErase(t *testing.T) {
	ctx, cfg, doorCfg := t.Context(), configure(t, "one"), configure(t, "door")
	cfg.Open, doorCfg.Open = true, true
	one, _, _ := serveKeyed(t, cfg, ServeOptions{})
	doorCfg.Join = []string{one.Member().GossipAddr()}
	door := start(t, doorCfg)
	plans := At[chat.Room](door, "room", "plans")
	if _, err := plans.Say(ctx, "a"); err != nil {
		t.Fatal(err)
	}
	if err := vatwork.Publish(ctx, one, "objects/photos", chat.NewRoom(new(keyedRoom))); err != nil {
		t.Fatal(err)
	}
	for _, node := range []*vatwork.Node{one, door} {
		client, err := vatwork.Dial(ctx, vatwork.ClientConfig{Nodes: []string{string(node.Vat().ID()) + "@" + node.Vat().Addrs()[0]}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		directory := vat.Bootstrap[directoryapi.Peer](ctx, client.Vat(), node.Vat().ID())
		for _, name := range []string{storeapi.GroupName("room"), storeapi.HostName(string(one.Vat().ID()))} {
			host, _, _ := directory.Lookup(ctx, name, false, 0)
			if err := (storeapi.Host{Ref: host}).Erase(ctx, "room", "plans"); !strings.Contains(fmt.Sprint(err), "only members") {
				t.Errorf("Erase() on %s at %s = %v, want a refusal", name, node.Name(), err)
			}
			_, _, wait := directory.Get(ctx, name, false) // A member that returned this reference would forward calls on it.
			if held, _ := wait(); held {
				t.Errorf("%s has returned %s", node.Name(), name)
			}
		}
		if _, err := At[chat.Room](client, "room", "plans").Say(ctx, "b"); !errors.Is(err, vat.Forbidden) {
			t.Errorf("Say() = %v, want %v", err, vat.Forbidden)
		}
		var refusal error
		for _, refusal = range Follow(ctx, client, "room", "") {
			break
		}
		if !errors.Is(refusal, vat.Forbidden) {
			t.Errorf("Follow() = %v, want %v", refusal, vat.Forbidden)
		}
		for _, name := range []string{storeapi.AnyLinksName, storeapi.LinksName(storeapi.StorePrefix + strings.Repeat("A", 43))} {
			if _, err := vatwork.Lookup[storeapi.Links](ctx, client, name); !strings.Contains(fmt.Sprint(err), "only members") {
				t.Errorf("Lookup(%s) = %v, want a refusal", name, err)
			}
		}
		if _, err := vatwork.Lookup[chat.Room](ctx, client, "objects/photos"); err != nil {
			t.Errorf("Lookup() of a program's name with the same prefix = %v", err)
		}
	}
	wantLines(t, plans, "a")
}
