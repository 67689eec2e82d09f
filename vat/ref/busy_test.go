package ref_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/vat"
)

// TestLongMethodWithoutGo calls an object from another vat while a long method keeps the object busy. The error and the log name that
// method.
func TestLongMethodWithoutGo(t *testing.T) { forBoth(t, testLongMethodWithoutGo) }

func testLongMethodWithoutGo(t *testing.T, newPair starter) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		goOn := make(chan struct{})
		slow := func(context.Context, string) (string, error) { <-goOn; return "at last", nil }
		remote := newPair(t, &shop{greet: slow}, vat.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}).shop
		first := make(chan error, 1)
		go func() {
			_, err := callGreet(t.Context(), remote, "first")
			first <- err
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
		defer cancel()
		began := time.Now()
		_, err := callGreet(ctx, remote, "second")
		if took := time.Since(began); took != 6*time.Second || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the second call returns %v after %v", err, took)
		}
		if want := "shop has run test.capnp:Shop.greet for 5s without a call of Go"; !strings.Contains(err.Error(), want) {
			t.Errorf("the second call returns %v, want %q", err, want)
		}
		synctest.Wait()
		if want := "shop method=test.capnp:Shop.greet for=5s"; !strings.Contains(log.String(), want) {
			t.Errorf("the log is %q, want %q", &log, want)
		}
		close(goOn)
		if err := <-first; err != nil {
			t.Error(err)
		}
	})
}

// TestBlocked lets a method of an actor keep the next call waiting. The first look at the object tells for how long.
func TestBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for timers of the vats
		goOn := make(chan struct{})
		slow := &shop{greet: func(context.Context, string) (string, error) { <-goOn; return "", nil }}
		p := newActorPair(t, slow, vat.Config{})
		wantBlocked := func(want time.Duration) {
			t.Helper()
			synctest.Wait()
			if all := slices.Collect(p.server.Objects()); len(all) != 1 || all[0].Blocked != want {
				t.Errorf("Objects() = %v, want one that is blocked for %v", all, want)
			}
		}
		for range 2 {
			go callGreet(t.Context(), p.shop, "")
			wantBlocked(0)
		}
		time.Sleep(3500 * time.Millisecond)
		wantBlocked(3 * time.Second)
		close(goOn)
		wantBlocked(0)
	})
}
