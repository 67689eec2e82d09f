package web_test

import (
	"context"
	"regexp"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/web"
	"github.com/vatwork/vatwork/web/internal/libraryapi"
)

// A stuck library waits in Fail for a book that nobody publishes.
type stuck struct {
	*library
	missing  libraryapi.Book
	hasBegun chan struct{}
}

func (x stuck) Fail(ctx context.Context, _, how string) error {
	if how == "until shutdown" {
		ctx = vat.GoUntilShutdown(ctx)
	}
	wait := vat.Start(ctx, func(ctx context.Context) error { return x.missing.Write(ctx, "") })
	close(x.hasBegun)
	return wait()
}

// TestStopDuringCall stops a node while a method waits. The page learns only that the node stops, and that it can call again.
func TestStopDuringCall(t *testing.T) {
	want := regexp.MustCompile(`"code":"disconnected","reason":"(the node is stopping|the vat is shutting down \(context canceled\))"`)
	for _, tt := range []struct {
		name, how string
		isRemote  bool
	}{
		{"subscription", "until shutdown", false},
		{"subscription at another node", "until shutdown", true},
		{"call that is cut off", "", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			nodes := nodetest.New(t)
			host := nodes.Start("host", func(c *vatwork.Config) {
				if c.Grace = time.Minute; tt.how == "" {
					c.Grace = time.Second
				}
			})
			x := stuck{newLibrary(), vatwork.Find[libraryapi.Book](host, "book"), make(chan struct{})}
			pages, object := host, libraryapi.NewLibrary(x)
			if tt.isRemote {
				if err := vatwork.Publish(t.Context(), host, "library", object); err != nil {
					t.Fatal(err)
				}
				pages = nodes.Start("pages")
				object = vatwork.Find[libraryapi.Library](pages, "library")
			}
			p := connect(t, serveAt(t, pages, x.library, object, web.Options{}))
			p.send(`["push",["pipeline",0,["fail"],["","`+tt.how+`"]]]`, `["pull",1]`)
			<-x.hasBegun
			go host.Close() // The cleanup of nodes waits for it, and checks the error.
			if got := p.receive(); !want.MatchString(got) {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}
