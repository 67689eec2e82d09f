package habits

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
)

// A service implements both Admin and Order.
type service struct{ shutdowns *atomic.Int32 }

func (s service) Shutdown(context.Context) error { s.shutdowns.Add(1); return nil }
func (service) Confirm(context.Context) error    { return nil }

func TestFacetDoesNotCallSchemaShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := service{new(atomic.Int32)}
		admin := NewAdmin(s)
		defer admin.Release()
		NewOrder(s).Release()
		if synctest.Wait(); s.shutdowns.Load() != 0 {
			t.Error("the end of another interface's object has called Admin.shutdown")
		}
	})
}

// A buffer embeds a reference and a parent, and has its own Shutdown method.
type buffer struct {
	Order
	*buffer
	shutdowns *atomic.Int32
}

func (b buffer) Shutdown(context.Context) error { b.shutdowns.Add(1); return nil }

func TestShutdownBesideEmbeddedReference(t *testing.T) {
	withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		var own, other atomic.Int32
		type proxy struct {
			Admin
			Order
		}
		for _, server := range []OrderServer{buffer{buffer: new(buffer), shutdowns: &own}, proxy{Admin: NewAdmin(service{&other})}} {
			fixture.Must(vat.Spawn[Order](v, OrderMethods, func() OrderServer { return server }, vat.KeepAlive()))
		}
		if fixture.Check(t, v.Close()); own.Load() != 1 || other.Load() != 0 {
			t.Errorf("the actor's own Shutdown has run %d times, and that of an embedded reference %d times", own.Load(), other.Load())
		}
	})
}
