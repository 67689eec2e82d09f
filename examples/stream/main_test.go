package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestSlowClient pauses a client in the middle of a file that is larger than Limits.CallBytes.
// During the pause, both vats together hold only a small part of the file.
func TestSlowClient(t *testing.T) {
	const size, part = 16 << 20, 4 << 20
	name := filepath.Join(t.TempDir(), "large")
	if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Truncate(name, size)); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		f := connect(t, file(name))
		before := heap()
		reader, writer := io.Pipe()
		go func() { writer.CloseWithError(download(t.Context(), f, writer)) }()
		for range size / part {
			if _, err := io.CopyN(io.Discard, reader, part); err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // until the server has sent as much as it may
			if grown := heap() - before; grown > 8<<20 {
				t.Errorf("a client that does not read costs %d bytes, want at most 8 MiB", grown)
			}
		}
		if n, err := io.Copy(io.Discard, reader); n != 0 || err != nil {
			t.Errorf("Copy() at the end of the file = %d, %v, want 0, nil", n, err)
		}
	})
}

// TestClientFails checks that the error of a client's writer ends the download.
func TestClientFails(t *testing.T) {
	name := filepath.Join(t.TempDir(), "large")
	if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Truncate(name, 10<<20)); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		reader.CloseWithError(errors.New("disk full"))
		if err := download(t.Context(), connect(t, file(name)), writer); err == nil || !strings.Contains(err.Error(), "disk full") {
			t.Errorf("download() to a full disk = %v, want an error that says so", err)
		}
	})
}

// TestNoSink checks that a client that passes no sink cannot crash the server.
func TestNoSink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := connect(t, file(os.DevNull)).Read(t.Context(), files.Sink{}); err == nil || !strings.Contains(err.Error(), "null reference") {
			t.Errorf("Read() without a sink = %v, want an error that says so", err)
		}
	})
}

// heap returns the size of all memory in use.
func heap() int64 {
	runtime.GC()
	runtime.GC() // What sync.Pool holds survives one collection, and its amount depends on scheduling.
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// connect returns a reference to f, which another vat serves.
func connect(t *testing.T, f file) files.File {
	_, remote := serve(t, f)
	return remote
}

// serve starts two vats: one serves f, and the other holds the returned reference to f. Both end
// with the test.
func serve(t *testing.T, f file) (server *vat.Vat, remote files.File) {
	t.Cleanup(func() { time.Sleep(time.Second) }) // a timer of protoactor outlives the vats
	memory := transport.NewMemory()
	start := func(name string, offer ref.Object) *vat.Vat {
		v := must(vat.New(vat.Config{
			Network:   must(memory.Vat(name, transport.Config{})),
			Directory: memory,
			Offer:     offer,
			Limits:    vat.Limits{CallBytes: 4 << 20}, // the default would need a larger file and more time
		}))
		t.Cleanup(func() { v.Close() })
		return v
	}
	server = start("server", files.NewFile(f))
	client := start("client", nil)
	return server, vat.Bootstrap[files.File](t.Context(), client, server.ID())
}
