package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/vat"
)

// Replace lasts as long as the upload, so a server that shuts down waits for the upload.
func (f file) Replace(ctx context.Context) (by files.Upload, err error) {
	next, err := os.CreateTemp(filepath.Dir(string(f)), "upload")
	if err != nil {
		return by, err
	}
	defer os.Remove(next.Name())
	defer next.Close()
	u := &upload{vat.StreamTo(next.Write), make(chan struct{}, 1)}
	by = vat.Give(ctx, files.NewUpload(u))
	if err := vat.ReturnEarly(ctx, by); err != nil { // lets the client write before Replace returns
		return by, err
	}
	vat.Go(ctx)
	select {
	case <-u.isComplete:
		return by, errors.Join(next.Close(), os.Rename(next.Name(), string(f)))
	case <-ctx.Done(): // The client has given up, or is lost.
		return by, ctx.Err()
	}
}

// upload serves the interface Upload.
type upload struct {
	vat.StreamTo
	isComplete chan struct{}
}

func (u *upload) Complete(context.Context) error {
	select {
	case u.isComplete <- struct{}{}:
		return nil
	default:
		return errors.New("the upload was complete before")
	}
}

// replace uploads new contents for f.
func replace(ctx context.Context, f files.File, from io.Reader) error {
	by := f.Replace(ctx)
	defer by.Release() // ends Replace after an error
	sink := vat.StreamWriter(ctx, by)
	_, err := io.Copy(sink, from)
	if err := errors.Join(err, sink.Close()); err != nil {
		return err
	}
	if err := by.Complete(ctx); err != nil {
		return err
	}
	return by.Resolve(ctx) // waits for Replace, and returns its error
}
