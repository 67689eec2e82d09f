package shutdown

import (
	"strconv"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// neverConnects leaves all sessions connecting.
type neverConnects struct{ driver.Connections }

func (neverConnects) Connect(*session.Session) turns.Task { return nil }
func (neverConnects) Close(*session.Session) turns.Task   { return nil }

// TestFewerSurveysWithManySessions counts the surveys of a stop that waits for 200 ms.
func TestFewerSurveysWithManySessions(t *testing.T) {
	surveys := func(sessions int) (n int) {
		simulate(t, func(v *fakeVat) {
			v.cfg.Driver.Connections = neverConnects{}
			v.loop.Run(func() {
				for i := range sessions {
					v.core.Session(rpc.VatID(strconv.Itoa(i)))
				}
			})
			v.cfg.HeldCalls = func() Held { n++; return Held{} }
			time.AfterFunc(200*time.Millisecond, v.Hold())
			v.stopWithin(time.Minute, stop.Plan{})
		})
		return n
	}
	if alone, crowded := surveys(0), surveys(1000); crowded > alone/2 {
		t.Errorf("%d surveys without sessions, and %d with 1,000", alone, crowded)
	}
}
