package links

import (
	"testing"
	"time"

	"github.com/vatwork/vatwork/vat"
)

// connected starts Alice and Carol, who have a session and have been quiet since.
func (w *world) connected() (alice, carol *party) {
	alice, carol = w.start("alice", member), w.start("carol", member)
	alice.pick(carol).Release()
	time.Sleep(5 * time.Second)
	return alice, carol
}

// TestIntroducerStopsDuringOutage expects the handoff to wait for its host, because the introducer would refuse its messages.
func TestIntroducerStopsDuringOutage(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol := w.connected()
		w.cut(alice, carol)
		time.AfterFunc(7*time.Second, w.Heal)
		j := alice.desk.Pick(w.ctx, carol.name)
		defer j.Release()
		time.Sleep(500 * time.Millisecond)
		go w.Node("bob").Close()
		for range 20 {
			must(0, j.Add(vat.OneWay(w.ctx), w.next()))
		}
		time.Sleep(20 * time.Second)
		w.checkJournal()
	})
}

// TestDirectSoonAfterLostSession heals a cut that has lasted long enough to end the session. No dial has failed yet.
func TestDirectSoonAfterLostSession(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol := w.connected()
		w.cut(alice, carol)
		alice.pick(carol).Release()
		time.Sleep(65 * time.Second)
		w.Heal()
		time.Sleep(5 * time.Second)
		j := alice.pick(carol)
		defer j.Release()
		if !alice.isDirect(j, carol) {
			t.Error("the handoff has avoided a host that answers")
		}
	})
}
