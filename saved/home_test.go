package saved_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
)

var began = time.Now()

// serveFile serves reporters, and further kinds, from the file of a node.
func serveFile(t *testing.T, node *vatwork.Node, kinds ...saved.AnyKind) (chat.Room, *saved.Service, error) {
	t.Helper()
	reporters := saved.KindOf("reporter", chat.RoomMethods, func(context.Context, chat.Recipe) (chat.RoomServer, error) {
		return &reporter{now: saved.Now, began: began}, nil
	})
	s, err := saved.Serve(t.Context(), node, saved.ServeOptions{}, append(kinds, reporters)...)
	return saved.At[chat.Room](node, "reporter", "daily"), s, err
}

func wantRefused(t *testing.T, node *vatwork.Node, want string, kinds ...saved.AnyKind) {
	t.Helper()
	if _, _, err := serveFile(t, node, kinds...); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Serve() = %v, want %q", err, want)
	}
}

// TestHome kills the first node that serves a kind from its file. Other nodes refuse to serve it, until somebody expels the first one.
func TestHome(t *testing.T) {
	nodes := nodetest.New(t)
	one, two := nodes.Start("one"), nodes.Start("two")
	if _, _, err := serveFile(t, one); err != nil {
		t.Fatal(err)
	}
	nodes.Kill(one)
	wantRefused(t, two, "another node serves the kind")
	if err := two.Close(); err != nil {
		t.Error(err)
	}
	two = nodes.Start("two") // It is alone, and has to remember that.
	wantRefused(t, two, "another node serves the kind")
	if err := two.Member().Expel(one.Vat().ID(), "it is gone for good"); err != nil {
		t.Fatal(err)
	}
	if _, _, err := serveFile(t, two); err != nil {
		t.Error(err)
	}
}

// TestHomeBesideDeadMember serves a kind for the first time, while another member has failed that never served anything.
func TestHomeBesideDeadMember(t *testing.T) {
	nodes := nodetest.New(t)
	one, two := nodes.Start("one"), nodes.Start("two")
	nodes.Kill(one)
	if _, _, err := serveFile(t, two); err != nil {
		t.Error(err)
	}
}

// TestMoveHome moves the file of a kind to another node, which then serves the same objects.
func TestMoveHome(t *testing.T) {
	nodes := nodetest.New(t)
	one, two := nodes.Start("one"), nodes.Start("two")
	daily, _, err := serveFile(t, one)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := daily.Say(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	wantRefused(t, two, "another node serves the kind")
	for _, n := range []*vatwork.Node{one, two} {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
	if err := os.Rename(filepath.Join(one.Data(), "objects.db"), filepath.Join(two.Data(), "objects.db")); err != nil {
		t.Fatal(err)
	}
	if daily, _, err = serveFile(t, nodes.Start("two")); err != nil {
		t.Fatal(err)
	}
	nodes.Advance(25 * time.Hour)
	wantDays(t, daily, "day 1")
}

// TestTwoHomes lets a node serve its kinds again after another one has taken them over. It has objects of only one of them,
// and the error is about that one.
func TestTwoHomes(t *testing.T) {
	nodes := nodetest.New(t)
	archives := saved.KindOf("archive", chat.RoomMethods, func(context.Context, chat.Recipe) (chat.RoomServer, error) { return &reporter{}, nil })
	for _, name := range []string{"one", "two"} {
		node := nodes.Start(name)
		daily, _, err := serveFile(t, node, archives)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := daily.Say(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		if name == "one" {
			if err := node.Close(); err != nil {
				t.Error(err)
			}
		}
	}
	one := nodes.Start("one")
	wantRefused(t, one, `two nodes have objects of the kind "reporter"`, archives)
	wantRefused(t, one, `run "vatnode saved forget-owner reporter" on a running member`, archives)
}
