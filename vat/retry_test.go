package vat_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/vat"
)

// TestRetry makes a function fail in various ways, and counts how often Retry calls it.
func TestRetry(t *testing.T) {
	lost := fmt.Errorf("wrapped: %w", error(exc.New(exc.Disconnected, "", "lost")))
	busy, bad := exc.New(exc.Overloaded, "", "busy"), errors.New("bad")
	refused := errors.Join(busy, vat.NotRun)
	closed := errors.Join(lost, vat.ErrClosed)
	failing := func(times int, err, last error) func(int) error {
		return func(i int) error {
			if i <= times {
				return err
			}
			return last
		}
	}
	for _, c := range []struct {
		name string
		f    func(i int) error
		want error
		runs int
		most time.Duration
	}{
		{"no error", failing(0, nil, nil), nil, 1, 0},
		{"lost twice", failing(2, lost, nil), nil, 3, time.Second},
		{"lost, then another error", failing(1, lost, bad), bad, 2, time.Second},
		{"busy", failing(100, busy, nil), busy, 1, 0},
		{"refused", failing(100, refused, nil), vat.NotRun, 1, 0},
		{"lost, then refused twice", func(i int) error { return []error{lost, refused, refused, nil}[i-1] }, nil, 4, time.Second},
		{"lost, then refused for ever", failing(1, lost, refused), busy, 10, 30 * time.Second},
		{"lost, then overloaded in the method", failing(1, lost, busy), busy, 2, time.Second},
		{"lost, then refused for another reason", failing(1, lost, errors.Join(bad, vat.NotRun)), bad, 2, time.Second},
		{"the vat is closed", failing(100, closed, nil), vat.ErrClosed, 1, 0},
		{"lost for ever", failing(100, lost, nil), lost, 10, 30 * time.Second},
		{"lost after a long time, often", func(i int) error {
			time.Sleep(time.Minute)
			return failing(99, lost, nil)(i)
		}, nil, 100, 102 * time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runs, began := 0, time.Now()
				err := vat.Retry(t.Context(), func() error { runs++; return c.f(runs) })
				if !errors.Is(err, c.want) || runs != c.runs || time.Since(began) > c.most {
					t.Errorf("Retry() = %v after %d runs and %v; want %v, %d, at most %v", err, runs, time.Since(began), c.want, c.runs, c.most)
				}
			})
		})
	}
}

// TestRetryUntil ends the context while Retry pauses, and while the function runs.
func TestRetryUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := exc.New(exc.Disconnected, "", "lost")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := vat.Retry(ctx, func() error { return lost })
		if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, lost) || exc.TypeOf(err) != exc.Disconnected {
			t.Errorf("Retry() = %v, want that the time is over, and why it was needed", err)
		}
		if runs := 0; vat.Retry(ctx, func() error { runs++; return lost }) != lost || runs != 1 {
			t.Errorf("Retry() after the deadline has made %d runs", runs)
		}
	})
}

// TestRetryKeepsType uses up all attempts. Programs read the error's type with exc.TypeOf, which doesn't unwrap.
func TestRetryKeepsType(t *testing.T) {
	for _, want := range []exc.Type{exc.Disconnected, exc.Overloaded} {
		synctest.Test(t, func(t *testing.T) {
			cause := errors.New("the last cause")
			next, last := exc.New(exc.Disconnected, "", "lost"), &exc.Exception{Type: want, Cause: errcode.With(cause, errcode.Code(vat.NotRun))}
			err := vat.Retry(t.Context(), func() (err error) { err, next = next, last; return err })
			if exc.TypeOf(err) != want || !errors.Is(err, cause) || errors.Is(err, vat.NotRun) {
				t.Errorf("Retry() = %v: %v, want %v with the last error, and without NotRun", exc.TypeOf(err), err, want)
			}
		})
	}
}
