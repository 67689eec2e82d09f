package streams_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/tests/twoparty"
	"github.com/vatwork/vatwork/vat"
)

// This file is about what waits for a stream's items, and what must not.

// A pipe's items call Go, and end when somebody calls Open. It records the order in which its methods begin.
type pipe struct {
	opened chan struct{}
	mu     sync.Mutex
	begun  []uint32 // the numbers of items and messages, and 0 for Done
}

func (p *pipe) begin(n uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.begun = append(p.begun, n)
}

func (p *pipe) order() []uint32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.begun)
}

func (p *pipe) Write(ctx context.Context, n uint32) error {
	p.begin(n)
	vat.Go(ctx)
	select {
	case <-p.opened:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *pipe) Done(context.Context) (uint32, error) { p.begin(0); return 0, nil }

func (p *pipe) Open(context.Context) (twoparty.Upload, error) {
	close(p.opened)
	return plainObject(p), nil
}

func (p *pipe) Feed(ctx context.Context, other twoparty.Upload) error {
	return other.Open(ctx).Resolve(ctx)
}

func (w *world) newPipe() (*pipe, twoparty.Upload) {
	p := &pipe{opened: make(chan struct{})}
	w.offer("a", "pipe", w.actorOf("a", p))
	return p, w.lookup(w.front, "pipe")
}

// The final call steps aside for other callers, and the later calls and messages of its own reference stay behind it.
func TestWaitingCallKeepsItsPlace(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		for _, at := range []*vatwork.Node{w.front, w.Node("a")} {
			p, _ := w.newPipe()
			ctx, u := w.Context(), w.lookup(at, "pipe")
			done := func(ctx context.Context) error { return errorOfDone(ctx, u) }
			fixture.Check(w.T, u.Write(ctx, 1))
			brief, cancel := context.WithTimeout(ctx, time.Second)
			if err := done(brief); !errors.Is(err, context.DeadlineExceeded) {
				w.Errorf("Done() = %v while an item runs", err)
			}
			cancel()
			time.Sleep(time.Second)
			first := vat.Start(ctx, done)
			fixture.Check(w.T, errors.Join(sendWrite(ctx, u, 2), sendWrite(ctx, u, 3), u.Write(ctx, 4), u.Write(ctx, 5)))
			second := vat.Start(ctx, done)
			time.Sleep(time.Second)
			fixture.Check(w.T, w.lookup(w.front, "pipe").Open(ctx).Resolve(ctx))
			fixture.Check(w.T, errors.Join(first(), second()))
			if got, want := p.order(), []uint32{1, 0, 2, 3, 4, 5, 0}; !slices.Equal(got, want) {
				w.Errorf("from %s, the calls began as %v, want %v", at.Name(), got, want)
			}
		}
	})
}

// The recipient of a filled pipe opens it with a call on the pipe itself. That overtakes the items, so it could be a commit without them.
func TestRecipientMustNotOvertakeItems(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		ctx := w.Context()
		w.offer("b", "opener", plainObject(new(pipe)))
		_, u := w.newPipe()
		fixture.Check(w.T, generated(ctx, u).send(1, 2, 3))
		if err := w.lookup(w.front, "opener").Feed(ctx, u); !strings.Contains(fmt.Sprint(err), "call WaitStreaming before passing it on") {
			w.Errorf("Feed() = %v, want an error that names WaitStreaming", err)
		}
	})
}

// A callingBack item calls its sender, which waits for the final call.
type callingBack struct {
	twoparty.UploadServer
	sender func() twoparty.Upload
}

func (c callingBack) Write(ctx context.Context, _ uint32) error {
	vat.Go(ctx)
	return errorOfDone(ctx, c.sender())
}

func (callingBack) Done(context.Context) (uint32, error) { return 0, nil }

type feeding struct{ writer }

func (feeding) Feed(ctx context.Context, to twoparty.Upload) error {
	return errors.Join(to.Write(ctx, 1), errorOfDone(ctx, to))
}

func TestCycleThroughItemIsDetected(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		w.offer("front", "sender", w.actorOf("front", feeding{writer{file: &w.file}}))
		w.offer("a", "back", w.actorOf("a", callingBack{sender: func() twoparty.Upload { return w.lookup(w.Node("a"), "sender") }}))
		ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
		defer cancel()
		if err := w.lookup(w.front, "sender").Feed(ctx, w.lookup(w.front, "back")); !errors.Is(err, vat.Deadlock) {
			w.Errorf("Feed() = %v, want a deadlock", err)
		}
	})
}

// A source sends ten values, and returns at once. With next, it leaves that to another node.
type source struct {
	files.FileServer
	next     files.File
	releases bool
}

func (s source) Read(ctx context.Context, to files.Sink) (err error) {
	if s.next.IsValid() {
		return s.next.Read(ctx, to)
	}
	if s.releases {
		defer to.Release()
	}
	for i := 0; i < 10 && err == nil; i++ {
		err = to.Write(ctx, []byte("row"))
	}
	return err
}

func TestReceiveGetsAllValues(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		ctx := w.Context()
		publish := func(node, name string, s source) {
			fixture.Check(w.T, vatwork.Publish(ctx, w.Node(node), name, files.NewFile(s)))
		}
		lookup := func(at *vatwork.Node, name string) files.File {
			return fixture.Must(vatwork.Lookup[files.File](ctx, at, name))
		}
		publish("front", "local", source{})
		publish("a", "remote", source{})
		publish("a", "releasing", source{releases: true})
		publish("b", "delegated", source{next: lookup(w.Node("b"), "remote")})
		publish("b", "delegated-releasing", source{next: lookup(w.Node("b"), "releasing")})
		for _, name := range []string{"local", "remote", "delegated", "delegated-releasing"} {
			file, rows := lookup(w.front, name), 0
			if name[0] == 'd' { // The results overtake the values.
				w.PartitionOneWay("a", "front")
				time.AfterFunc(500*time.Millisecond, w.Heal)
			}
			for _, err := range vat.Receive(ctx, file.Read, files.SinkFunc) {
				fixture.Check(w.T, err)
				rows++
				time.Sleep(10 * time.Millisecond)
			}
			if time.Sleep(5 * time.Second); rows != 10 {
				w.Errorf("%s: the loop has got %d of 10 values", name, rows)
			}
		}
	})
}
