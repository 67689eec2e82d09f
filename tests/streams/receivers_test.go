package streams_test

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/tests/twoparty"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

const diskFull = "the disk is full"

// A file counts the items of an upload. Done commits them, and begins the next upload.
type file struct {
	mu             sync.Mutex
	items, commits uint32
	stores         bool // Each item writes to its durable object.
}

func (f *file) take() (items, commits uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	items, commits = f.items, f.commits
	f.items, f.commits = 0, 0
	return items, commits
}

// A writer serves a file. Each item takes a while, and item 0 fails.
type writer struct {
	*file
	goes bool            // Write calls Go.
	tail twoparty.Upload // gets the items by tail calls, unless it is null
	next twoparty.Upload // the result of Open
}

func (w writer) Write(ctx context.Context, n uint32) error {
	if w.tail.IsValid() {
		c := ref.Begin(vat.Tail(ctx), w.tail.Ref, new(request(0, n).Method), request(0, n).ArgsSize, 0)
		c.Params().Raw().SetUint32(0, n)
		return ref.Run(c)
	}
	if w.goes {
		vat.Go(ctx)
	}
	time.Sleep(20 * time.Millisecond)
	if n == 0 {
		return errors.New(diskFull)
	}
	if w.stores {
		if err := saved.StartWrite(ctx, saved.Recipe(twoparty.Progress{Count: n})); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.items++
	return nil
}

func (w writer) Done(context.Context) (count uint32, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	count, w.items = w.items, 0
	w.commits++
	return count, nil
}

func (w writer) Open(context.Context) (twoparty.Upload, error) {
	time.Sleep(5 * time.Millisecond)
	return w.next, nil
}

// Feed stands for commit(upload). It adds that upload's count to its own file.
func (w writer) Feed(ctx context.Context, to twoparty.Upload) error {
	count, err := to.Done(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.items += count
	return err
}

func plainObject(s twoparty.UploadServer) twoparty.Upload {
	return twoparty.Upload{Ref: ref.New(twoparty.AliasMethods(nil, s), s)}
}

func (w *world) offer(node, name string, x twoparty.Upload, options ...vatwork.PublishOption) {
	defer x.Release()
	fixture.Check(w.T, vatwork.Publish(w.Context(), w.Node(node), name, x, options...))
}

func (w *world) lookup(at vatwork.Finder, name string) twoparty.Upload {
	return fixture.Must(vatwork.Lookup[twoparty.Upload](w.Context(), at, name))
}

func (w *world) actorOf(node string, s twoparty.UploadServer) twoparty.Upload {
	return fixture.Must(vat.Spawn[twoparty.Upload](w.Node(node).Vat(), twoparty.AliasMethods, func() twoparty.UploadServer { return s }))
}

// published returns a kind that publishes an object at a, and opens it with Lookup.
func published(create func(w *world) twoparty.Upload) kind {
	return func(w *world) {
		w.offer("a", "file", create(w))
		w.open = func(at vatwork.Finder) twoparty.Upload { return w.lookup(at, "file") }
	}
}

// opened is like published, for the result of Open, which the sender doesn't wait for.
func opened(host string) kind {
	return func(w *world) {
		w.offer(host, "inner", plainObject(writer{file: &w.file, goes: true}))
		w.offer("a", "file", plainObject(writer{next: w.lookup(w.Node("a"), "inner")}))
		w.open = func(at vatwork.Finder) twoparty.Upload { return w.lookup(at, "file").Open(w.Context()) }
	}
}

// named publishes a writer at a, and a standby at b. Both write to one file, so only the runtime can tell that a stream has moved.
func named(w *world) {
	w.offer("a", "file", w.actorOf("a", writer{file: &w.file}), vatwork.InGroup())
	w.offer("b", "file", w.actorOf("b", writer{file: &w.file}), vatwork.AsStandby())
	w.open = func(at vatwork.Finder) twoparty.Upload { return vatwork.Find[twoparty.Upload](at, "file") }
}

func balanced(w *world) {
	named(w)
	w.open = func(at vatwork.Finder) twoparty.Upload { return vatwork.FindBalanced[twoparty.Upload](at, "file") }
}

var durableFiles = saved.Declare[twoparty.Upload, twoparty.Progress]("file")

// serveFiles serves the durable file at a node.
func (w *world) serveFiles(name string) {
	node := w.Node(name)
	open := func(context.Context, twoparty.Progress) (twoparty.UploadServer, error) {
		return granting{writer{file: &w.file}, &w.link}, nil
	}
	fixture.Must(saved.Serve(w.Context(), node, saved.ServeOptions{Shared: w.Database(node)}, saved.Implement(durableFiles, twoparty.AliasMethods, open)))
}

func durable(w *world) {
	w.serveFiles("a")
	w.open = func(at vatwork.Finder) twoparty.Upload {
		if _, isNode := at.(*vatwork.Node); isNode {
			return durableFiles.At(at, "file")
		}
		return saved.Live[twoparty.Upload](at, w.link)
	}
	fixture.Check(w.T, w.open(w.front).Feed(w.Context(), twoparty.Upload{}))
}

type receiver struct {
	name string
	kind
	goes bool // Its items call Go, or are answered by another object, so the calls of a recipient don't wait for them.
}

var receivers = []receiver{
	{name: "plain object", kind: published(func(w *world) twoparty.Upload { return plainObject(writer{file: &w.file}) })},
	{name: "actor", kind: published(func(w *world) twoparty.Upload { return w.actorOf("a", writer{file: &w.file}) })},
	{name: "pool", kind: published(func(w *world) twoparty.Upload {
		construct := func(context.Context, vat.Actor) (twoparty.UploadServer, error) { return writer{file: &w.file}, nil }
		return fixture.Must(vat.SpawnPool[twoparty.Upload](w.Node("a").Vat(), 8, twoparty.AliasMethods, construct))
	})},
	{name: "Go", goes: true, kind: published(func(w *world) twoparty.Upload { return w.actorOf("a", writer{file: &w.file, goes: true}) })},
	{name: "Tail", goes: true, kind: published(func(w *world) twoparty.Upload {
		w.offer("b", "inner", plainObject(writer{file: &w.file}))
		return plainObject(writer{file: &w.file, tail: w.lookup(w.Node("a"), "inner")})
	})},
	{name: "narrowed", goes: true, kind: published(func(w *world) twoparty.Upload {
		x, _, err := vat.Narrow(w.Context(), w.Node("a").Vat(), plainObject(writer{file: &w.file, goes: true}))
		fixture.Check(w.T, err)
		return x
	})},
	{name: "pipelined", goes: true, kind: opened("a")},
	{name: "handed off", goes: true, kind: opened("b")},
	{name: "Find", kind: named},
	{name: "FindBalanced", kind: balanced},
	{name: "durable", kind: durable},
}
