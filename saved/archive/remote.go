package archive

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// The names under which a node exposes the stores of saved.Serve and of saved.Open.
const (
	ObjectsName    = "saved/objects"
	ReferencesName = "saved/references"
)

// Expose offers a node's store on its control socket. saved.Serve and saved.Open call it. store is nil for a database
// that is not an Archive.
func Expose(node *vatwork.Node, name string, store database.Archive) {
	x := storeapi.NewArchive(server{store, node.Data()})
	defer x.Release()
	vatwork.Expose(node, name, x)
}

// A server implements storeapi.ArchiveServer.
type server struct {
	store  database.Archive
	folder string
}

var errUnsupported = errors.New("the node's database does not implement database.Archive")

func (s server) Export(ctx context.Context, first, last uint16, to storeapi.Sink, kinds []string) error {
	ctx = storage.WithKinds(vat.GoUntilShutdown(ctx), kinds)
	if s.store == nil {
		return errUnsupported
	}
	w, from, until := sinkWriter{ctx, to}, int(min(first, database.References)), int(min(last, database.References))
	if _, isFile := s.store.(Files); !isFile {
		return encode(w, s.store.Snapshot(ctx, from, until))
	}
	file, err := newSpool(ctx, s.folder, s.store, from, until) // A slow reader must not hold up the node's writes.
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.CopyBuffer(w, fromStart(file), make([]byte, 256<<10))
	return err
}

func (s server) Put(ctx context.Context, rows []storeapi.Row) error {
	vat.Go(ctx)
	if s.store == nil {
		return errUnsupported
	}
	all := make([]database.Row, len(rows))
	for i, r := range rows {
		if r.Slot >= database.Slots {
			return errors.New("saved references can't be imported while their node runs")
		}
		if all[i] = (database.Row{Part: int(r.Slot), Entry: database.Entry{Key: string(r.Key)}}); !r.IsRemoved {
			all[i].Value = append([]byte{}, r.Value...)
		}
	}
	return s.store.Put(ctx, all)
}

type sinkWriter struct {
	ctx  context.Context
	sink storeapi.Sink
}

func (w sinkWriter) Write(b []byte) (int, error) { return len(b), w.sink.Write(w.ctx, b) }

// Remote is a running node's store. A field is zero unless the node exposes it.
type Remote struct{ Objects, References ref.Ref }

// Snapshot implements database.Archive. It takes one snapshot of the shards, and then one of the saved references.
func (r Remote) Snapshot(ctx context.Context, first, last int) iter.Seq2[database.Row, error] {
	return func(yield func(database.Row, error) bool) {
		if first < database.Slots && r.Objects.IsValid() && !download(ctx, r.Objects, first, min(last, database.Slots-1), yield) {
			return
		}
		if last == database.References { // Another node may host the references of a shared store.
			download(ctx, cmp.Or(r.References, r.Objects), last, last, yield)
		}
	}
}

// download yields the rows of some parts, and returns false if yield does.
func download(ctx context.Context, from ref.Ref, first, last int, yield func(database.Row, error) bool) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in, out := io.Pipe()
	defer in.Close()
	go func() {
		sink := storeapi.NewSink(pipeSink{out})
		defer sink.Release()
		out.CloseWithError(storeapi.Archive{Ref: from}.Export(ctx, uint16(first), uint16(last), sink, storage.KindsOf(ctx)))
	}()
	for r, err := range decode(in) {
		if !yield(r, err) {
			return false
		}
	}
	return true
}

type pipeSink struct{ *io.PipeWriter }

func (s pipeSink) Write(_ context.Context, data []byte) error {
	_, err := s.PipeWriter.Write(data)
	return err
}

// Put implements database.Archive.
func (r Remote) Put(ctx context.Context, rows []database.Row) error {
	if !r.Objects.IsValid() {
		return errors.New("the node keeps no durable objects: stop it first")
	}
	all := make([]storeapi.Row, len(rows))
	for i, row := range rows {
		all[i] = storeapi.Row{Slot: uint16(row.Part), Key: []byte(row.Key), Value: row.Value, IsRemoved: row.Value == nil}
	}
	return storeapi.Archive{Ref: r.Objects}.Put(ctx, all)
}
