package telemetry_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"go.opentelemetry.io/otel/attribute"

	"github.com/vatwork/vatwork/examples/stream/files"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A shelf returns a new sink for each upload, after a second.
type shelf struct{}

func (shelf) Read(context.Context, files.File_read) error { return errors.New("there is nothing") }

func (shelf) Replace(ctx context.Context, call files.File_replace) error {
	results, err := call.AllocResults()
	if err != nil {
		return err
	}
	if err := results.SetBy(files.Upload_ServerToClient(&sink{})); err != nil {
		return err
	}
	if err := vat.SetPipeline(ctx, results); err != nil {
		return err
	}
	call.Go()
	time.Sleep(time.Second)
	return nil
}

// A sink fails when it gets "bad".
type sink struct{}

func (*sink) Write(_ context.Context, call files.Sink_write) error {
	if data, err := call.Args().Data(); err != nil || string(data) == "bad" {
		return errors.Join(err, errors.New("this is bad"))
	}
	return nil
}

func (*sink) Complete(context.Context, files.Upload_complete) error { return nil }

// write writes a piece.
func (w *world) write(ctx context.Context, to files.Upload, data string) {
	w.Helper()
	if err := to.Write(ctx, func(p files.Sink_write_Params) error { return p.SetData([]byte(data)) }); err != nil {
		w.Error(err)
	}
}

// TestTraceOfStreams uploads two files at the same time. It begins to write before the results with the sinks have arrived, and
// pauses now and then.
func TestTraceOfStreams(t *testing.T) {
	inWorld(t, func(w *world) {
		bob := w.start("bob", capnp.Client(files.File_ServerToClient(shelf{})))
		alice := w.start("alice", capnp.Client{})
		ctx, span := w.tracer("alice").Tracer("test").Start(w.Context(), "uploads")
		file := files.File(alice.Bootstrap(ctx, bob.ID()))
		defer file.Release()
		first, releaseFirst := file.Replace(ctx, nil)
		second, releaseSecond := file.Replace(ctx, nil)
		a, b := first.By(), second.By()
		const pieces = 100
		for range pieces {
			w.write(ctx, a, "good")
			w.write(ctx, b, "good")
			time.Sleep(50 * time.Millisecond) // The results are there after a second.
		}
		w.write(ctx, b, "bad")
		if err := errors.Join(a.WaitStreaming()); err != nil {
			w.Error(err)
		}
		if err := b.WaitStreaming(); err == nil {
			w.Error("WaitStreaming() = nil after a piece that is bad")
		}
		releaseFirst()
		releaseSecond()
		span.End()
		time.Sleep(time.Minute)

		want := `alice uploads
  alice calls files.capnp:File.replace
    bob runs files.capnp:File.replace for alice
  alice calls files.capnp:File.replace
    bob runs files.capnp:File.replace for alice
  alice calls files.capnp:Sink.write
    bob runs files.capnp:Sink.write for alice
  alice calls files.capnp:Sink.write (failed)
    bob runs files.capnp:Sink.write for alice (failed)
`
		if got := w.tree(); got != want {
			w.Errorf("the trace is\n%s\nwant\n%s", got, want)
		}
		for _, s := range w.spans.GetSpans() {
			if !strings.HasSuffix(s.Name, "Sink.write") {
				continue
			}
			of := attribute.NewSet(s.Attributes...)
			calls, _ := of.Value("vatwork.stream.calls")
			failed, _ := of.Value("vatwork.stream.errors")
			if want := pieces + failed.AsInt64(); calls.AsInt64() != want || failed.AsInt64() > 1 {
				w.Errorf("the stream has %d calls and %d errors, want %d calls", calls.AsInt64(), failed.AsInt64(), want)
			}
			if took := s.EndTime.Sub(s.StartTime); took > 10*time.Second {
				w.Errorf("the span took %v, with the pause after the stream", took)
			}
		}
	})
}

// TestStreamOfOthers serves the stream of a caller that reports nothing.
func TestStreamOfOthers(t *testing.T) {
	inWorld(t, func(w *world) {
		bob := w.start("bob", capnp.Client(files.Upload_ServerToClient(&sink{})))
		network, err := w.memory.Vat("carol", transport.Config{Name: "carol"})
		if err != nil {
			w.Fatal(err)
		}
		carol, err := vat.New(vat.Config{Network: network, Directory: w.memory})
		if err != nil {
			w.Fatal(err)
		}
		defer kernel.Of(carol).Abort()
		to := files.Upload(carol.Bootstrap(w.Context(), bob.ID()))
		defer to.Release()
		for range 100 {
			w.write(w.Context(), to, "good")
		}
		if err := to.WaitStreaming(); err != nil {
			w.Error(err)
		}
		for range 2 { // These are not streaming calls.
			answer, release := to.Complete(w.Context(), nil)
			if _, err := answer.Struct(); err != nil {
				w.Error(err)
			}
			release()
		}
		time.Sleep(time.Minute)
		const want = "bob runs files.capnp:Sink.write for carol\nbob runs files.capnp:Upload.complete for carol\nbob runs files.capnp:Upload.complete for carol\n"
		if got := w.tree(); got != want {
			w.Errorf("the trace is\n%s\nwant\n%s", got, want)
		}
	})
}
