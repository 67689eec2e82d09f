package collected

import (
	"context"
	"runtime/metrics"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/collector"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// On a busy machine, a collection takes seconds. A hundred times as long would be minutes.
func init() { collector.Hurry() }

// A forgotten is an object that reports its end.
type forgotten chan struct{}

func (f forgotten) Shutdown() { close(f) }

// A factory returns new objects, and drops its own references.
type factory struct{ ended forgotten }

func (f factory) Replace(context.Context) (files.Upload, error) {
	return files.NewUpload(upload{forgotten: f.ended}), nil
}

func (factory) Read(context.Context, files.Sink) error { return nil }

type upload struct {
	files.UploadServer
	forgotten
}

// TestForgottenAreCollected waits for Shutdown in a program that makes no garbage. A factory has forgotten the original
// reference, or a method its copy. The second round comes while the collector pauses.
func TestForgottenAreCollected(t *testing.T) {
	for range 2 {
		f := factory{make(forgotten)}
		file := files.NewFile(f)
		x := file.Replace(t.Context())
		if err := x.Resolve(t.Context()); err != nil {
			t.Fatal(err)
		}
		x.Release()
		await(t, f.ended)

		ended := make(forgotten)
		x = files.NewUpload(upload{forgotten: ended})
		if err := file.Read(t.Context(), files.Sink(x)); err != nil {
			t.Fatal(err)
		}
		collector.AwaitIdle()
		x.Release()
		await(t, ended)
	}
}

// await waits for less than the two minutes after which Go collects by itself.
func await(t *testing.T, ended forgotten) {
	t.Helper()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatal("the object was not collected")
	}
}

// TestLocalReferencesForceNoCollections passes many callbacks to a method that drops them.
func TestLocalReferencesForceNoCollections(t *testing.T) {
	collections := func() uint64 {
		collector.AwaitIdle()
		sample := []metrics.Sample{{Name: "/gc/cycles/forced:gc-cycles"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	before, file := collections(), files.NewFile(factory{})
	for range 20_000 {
		sink := files.SinkFunc(nil)
		if err := file.Read(t.Context(), sink); err != nil {
			t.Fatal(err)
		}
		sink.Release()
	}
	if n := collections() - before; n > 0 && engine.HasFastPath() {
		t.Errorf("%d collections were forced", n)
	}
}

// TestRefusedCallsAreReleased releases the references that calls were to return, but could not be sent. Other tests may leave references to
// the garbage collector, so the number that is held is not exact.
func TestRefusedCallsAreReleased(t *testing.T) {
	const calls = 10_000
	before := collector.Held()
	for range calls {
		c := engine.Begin(t.Context(), nil, &capnp.Method{}, capnp.ObjectSize{}, 0)
		x := c.Ref(0)
		c.Send()
		x.Release()
	}
	if more := collector.Held() - before; more > calls/2 {
		t.Errorf("%d more references are held", more)
	}
}

// TestDurableReferencesAreNotCounted drops references like those of saved.At. They are collected, but their number forces no collection.
func TestDurableReferencesAreNotCounted(t *testing.T) {
	network, err := transport.NewMemory().Vat("alice", transport.Config{})
	if err != nil {
		t.Fatal(err)
	}
	v, err := vat.New(vat.Config{Network: network})
	if err != nil {
		t.Fatal(err)
	}
	defer kernel.Of(v).Abort()
	relay, before := kernel.Of(v).Relays.NewDurable(kernel.DurableConfig{}), collector.Held()
	var all []ref.Ref
	for range 1000 {
		all = append(all, relay.Ref())
	}
	if n := collector.Held() - before; n > 0 {
		t.Errorf("%d of the references are counted", n)
	}
	clear(all)
	relay.Ref() // An earlier collection may have found the others still in use.
	relay.Release()
	unused := make(forgotten)
	go func() {
		for !relay.IsUnused() && t.Context().Err() == nil {
			time.Sleep(time.Millisecond)
		}
		close(unused)
	}()
	await(t, unused)
}
