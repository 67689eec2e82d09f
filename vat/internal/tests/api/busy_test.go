package api

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A beginner is an object whose author knows gRPC, where calls on a service run at the same time. So its method Fail
// takes long without calling call.Go.
type beginner struct {
	*probe
	goes bool // Fail does call call.Go
}

func (beginner) Shutdown() {}

func (x beginner) Fail(_ context.Context, call testapi.Probe_fail) error {
	if x.goes {
		call.Go()
	}
	x.waiting <- struct{}{}
	<-x.goOn
	return nil
}

// TestLongMethodWithoutGo blocks an object with a long method until other callers time out. The log of the host and the error
// of the caller name the object and the method, wherever the caller is.
func TestLongMethodWithoutGo(t *testing.T) {
	for _, tt := range []struct {
		name, object string
		goes         bool
	}{
		{"of Spawn", "object/beginner", false},
		{"of go-capnp", "api.beginner", false},
		{"with call.Go", "", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.name == "of go-capnp" {
				capnpbugs.SkipIfOff(t)
			}
			inWorld(t, func(w *world) {
				var log bytes.Buffer
				bob := w.start("bob", func(cfg *vat.Config, _ *transport.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
				object, own := newProbe()
				own.Release()
				<-object.shut
				x := beginner{object, tt.goes}
				if tt.name == "of go-capnp" {
					own = testapi.Probe_ServerToClient(x)
				} else {
					var err error
					if own, err = vat.Spawn[testapi.Probe](bob.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return x }, vat.Named("beginner")); err != nil {
						w.Fatal(err)
					}
				}
				bob.object.keep(own.AddRef())
				defer own.Release()
				kept, release := w.at("alice").reach("bob").Kept(w.Context(), nil)
				defer release()
				remote := kept.Probe()
				_, release = remote.Fail(w.Context(), nil)
				defer release()
				<-object.waiting
				callers := []testapi.Probe{remote}
				if tt.name != "of go-capnp" { // go-capnp does not end local calls with their contexts.
					callers = append(callers, own)
				}
				errs := make(chan error, len(callers))
				for _, caller := range callers {
					go func() {
						ctx, cancel := context.WithTimeout(w.Context(), 6*time.Second)
						defer cancel()
						errs <- note(ctx, caller, 1)
					}()
				}
				for range callers {
					err := <-errs
					if tt.goes {
						if err != nil {
							w.Errorf("Note() = %v", err)
						}
						continue
					}
					if !errors.Is(err, context.DeadlineExceeded) {
						w.Errorf("Note() = %v, want %v", err, context.DeadlineExceeded)
					}
					if want := tt.object + " has run testapi.capnp:Probe.fail for 5s without a call of Go"; !strings.Contains(err.Error(), want) {
						w.Errorf("Note() = %v, want %q", err, want)
					}
				}
				synctest.Wait()
				has := strings.Contains(log.String(), "object="+tt.object+" method=testapi.capnp:Probe.fail for=5s")
				if has == tt.goes || strings.Count(log.String(), "level=WARN") > 1 {
					w.Errorf("the log is %q", &log)
				}
				object.goOn <- struct{}{}
			}, "alice")
		})
	}
}
