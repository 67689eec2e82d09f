package api

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/printing"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A printer has nothing to scan.
type printer struct{ printing.PrinterServer }

func (printer) Scan(context.Context, printing.Pages) error { return errors.New("the feeder is empty") }

// A copier sends as many pages as it has, or endlessly many.
type copier struct {
	printer
	pages uint32     // 0 means endlessly many
	ended chan error // gets the errors of AddAll
}

func (c *copier) feed() iter.Seq[printing.Page] {
	return func(yield func(printing.Page) bool) {
		for i := uint32(1); (c.pages == 0 || i <= c.pages) && yield(printing.Page{Number: i, Text: strings.Repeat("x", 1000)}); i++ {
		}
	}
}

func (c *copier) Scan(ctx context.Context, to printing.Pages) error {
	defer to.Release()
	err := to.AddAll(ctx, c.feed())
	c.ended <- err
	return err
}

// withCopier runs f with a reference to a copier in another vat.
func withCopier(t *testing.T, pages uint32, f func(w *world, c *copier, remote printing.Printer)) {
	inWorld(t, func(w *world) {
		c := &copier{pages: pages, ended: make(chan error, 1)}
		w.start("copier", func(cfg *vat.Config, _ *transport.Config) {
			cfg.Bootstrap.Release()
			cfg.Bootstrap, cfg.Offer = capnp.Client{}, printing.NewPrinter(c)
		})
		remote := vat.Bootstrap[printing.Printer](t.Context(), w.at("alice").Vat, id("copier"))
		defer remote.Release()
		f(w, c, remote)
	}, "alice")
}

// TestReceive gets more pages than a window of flow control has, in their order.
func TestReceive(t *testing.T) {
	const pages = 5000
	withCopier(t, pages, func(w *world, c *copier, remote printing.Printer) {
		var got uint32
		for page, err := range vat.Receive(w.Context(), remote.Scan, printing.PagesFunc) {
			if got++; err != nil || page.Number != got {
				w.Fatalf("page %d came as %d, %v", got, page.Number, err)
			}
		}
		if err := <-c.ended; got != pages || err != nil {
			w.Errorf("got %d pages of %d, %v", got, pages, err)
		}
	})
}

// TestReceiveBreak breaks out of an endless stream, and the peer ends it.
func TestReceiveBreak(t *testing.T) {
	withCopier(t, 0, func(w *world, c *copier, remote printing.Printer) {
		for page, err := range vat.Receive(w.Context(), remote.Scan, printing.PagesFunc) {
			if err != nil {
				w.Fatal(err)
			}
			if page.Number == 3 {
				break
			}
		}
		if err := receive(w, "end of the stream", c.ended); err == nil {
			w.Error("AddAll() = nil for endlessly many pages")
		}
	})
}

// TestReceiveError makes the call fail, and its context end.
func TestReceiveError(t *testing.T) {
	withCopier(t, 0, func(w *world, c *copier, remote printing.Printer) {
		ctx, cancel := context.WithCancel(w.Context())
		defer cancel()
		var last error
		for page, err := range vat.Receive(ctx, remote.Scan, printing.PagesFunc) {
			if last = err; page.Number == 3 {
				cancel()
			}
		}
		if !errors.Is(last, context.Canceled) {
			w.Errorf("the last error is %v, want %v", last, context.Canceled)
		}
		<-c.ended
		for _, err := range vat.Receive(w.Context(), printing.NewPrinter(printer{}).Scan, printing.PagesFunc) {
			w.wantError("Scan()", err, exc.Failed, "the feeder is empty")
		}
	})
}

// TestReceiveConfirmsAfterBody shows that the sender succeeds only after the body has run for all values, although a batch doesn't wait
// for each, and a wrapper drops the last ones.
func TestReceiveConfirmsAfterBody(t *testing.T) {
	const pages, wanted = 12, 10
	withCopier(t, pages, func(w *world, c *copier, remote printing.Printer) {
		filter := func(take func(context.Context, printing.Page) error) printing.Pages {
			return printing.PagesFunc(func(ctx context.Context, page printing.Page) error {
				if page.Number > wanted {
					return nil
				}
				return take(ctx, page)
			})
		}
		got := 0
		for page, err := range vat.Receive(w.Context(), remote.Scan, filter) {
			got++
			if time.Sleep(time.Second); err != nil || len(c.ended) > 0 {
				w.Fatalf("page %d: %v, or its sender has succeeded during the body", page.Number, err)
			}
		}
		if err := <-c.ended; got != wanted || err != nil {
			w.Errorf("got %d pages of %d, %v", got, wanted, err)
		}
	})
}
