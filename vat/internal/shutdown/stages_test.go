package shutdown

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// notingPlan returns a plan whose steps only add to the timeline.
func (v *fakeVat) notingPlan() stop.Plan {
	return stop.Plan{
		Withdraw:  func(context.Context) error { v.note("withdraw"); return nil },
		Retire:    func(context.Context) { v.note("retire") },
		Unpublish: func() { v.note("unpublish") },
	}
}

func TestStagesRunInOrder(t *testing.T) {
	simulate(t, func(v *fakeVat) {
		v.Join(fakeShard{v, time.Second})
		v.queue(engine.KindCall, stop.Work, 3*time.Second)
		v.stopWithin(10*time.Second, v.notingPlan())
		v.wantTimeline(
			"0s Withdrawing: withdraw shards", "0s Withdrawing: withdraw", "0s Retiring: retire",
			"3s StoppingObjects: release shards", "4s StoppingObjects: unpublish", "4s Stopped: close")
		if _, ok := v.Join(fakeShard{}); ok {
			v.t.Error("a participant has joined after the stop began")
		}
	})
}

// A stop without any time takes every step, and reports the work that it leaves.
func TestAbortedStopRunsAllStages(t *testing.T) {
	simulate(t, func(v *fakeVat) {
		v.queue(engine.KindCall, stop.Work, forever)
		plan := v.notingPlan()
		plan.Retire = nil // Nothing would wait for it, so its place in the timeline would vary.
		v.stopWithin(0, plan, "1 calls and 0 one-way messages were left in mailboxes")
		v.wantTimeline("0s Withdrawing: withdraw", "0s StoppingObjects: unpublish", "0s Stopped: close")
	})
}

// Each source of work delays the stop until it ends. If it doesn't end, it is cut off in time for step 3, and counted once.
func TestStopWaitsForWork(t *testing.T) {
	queued := func(kind engine.WorkKind, class stop.Class) func(*fakeVat, time.Duration) {
		return func(v *fakeVat, d time.Duration) { v.queue(kind, class, d) }
	}
	for _, tt := range []struct {
		name  string
		add   func(v *fakeVat, lasts time.Duration)
		error string
	}{
		{"call", queued(engine.KindCall, stop.Work), "1 calls and 0 one-way messages were left in mailboxes, and 0 sent"},
		{"incidental message", queued(engine.KindMessage, stop.Incidental), "0 calls and 1 one-way messages were left in mailboxes, and 0 sent"},
		{"queued timer", queued(engine.KindFunction, stop.Callback), "1 runs of timers, monitors or Do had not finished"},
		{"sent message", (*fakeVat).send, "0 calls and 0 one-way messages were left in mailboxes, and 1 sent"},
		{"hold", func(v *fakeVat, d time.Duration) { time.AfterFunc(d, v.Hold()) }, "1 calls of browsers or of Vat.Hold are in flight"},
		{"call at a relay", func(v *fakeVat, d time.Duration) {
			v.held[stop.Work]++
			time.AfterFunc(d, func() { v.update(func() { v.held[stop.Work]-- }) })
		}, "1 calls were waiting for a host"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			simulate(t, func(v *fakeVat) {
				tt.add(v, 3*time.Second)
				v.stopWithin(10*time.Second, stop.Plan{})
				v.wantTimeline("3s Stopped: close")
			})
			simulate(t, func(v *fakeVat) {
				tt.add(v, forever)
				v.stopWithin(10*time.Second, stop.Plan{Unpublish: func() { v.note("unpublish") }}, tt.error)
				v.wantTimeline("9s StoppingObjects: unpublish", "10s Stopped: close")
			})
		})
	}
}

func TestEndlessCallbackIsCanceled(t *testing.T) {
	simulate(t, func(v *fakeVat) {
		v.queue(engine.KindCallback, stop.Callback, forever)
		v.stopWithin(10*time.Second, stop.Plan{}, "1 callbacks were still running, such as Timer.tick of clock")
		v.wantTimeline("9s Recalling: cancel", "9s Stopped: close")
	})
	// Without a deadline, its time begins when a survey has last seen accepted work.
	simulate(t, func(v *fakeVat) {
		v.queue(engine.KindCall, stop.Work, time.Minute)
		v.queue(engine.KindCallback, stop.Callback, forever)
		v.wantError(v.Run(v.t.Context(), stop.Plan{}), "30s after the accepted work, 1 callbacks were still running")
		if took := time.Since(v.began); (took - time.Minute - callbackTime).Abs() > 2*probeAfter {
			v.t.Errorf("the stop took %v, want a minute and %v", took, callbackTime)
		}
	})
}

// The pauses between surveys grow to a second, but the stop goes on as soon as the watched mailbox is empty.
func TestEmptiedMailboxEndsThePause(t *testing.T) {
	simulate(t, func(v *fakeVat) {
		v.queue(engine.KindCall, stop.Work, time.Minute)
		v.stopWithin(forever, stop.Plan{})
		if late := time.Since(v.began) - time.Minute; late > 10*time.Millisecond {
			v.t.Errorf("the stop ended %v after its work", late)
		}
	})
}

// Work that enters a mailbox after a survey has read it shows in the counters.
func TestSurveyNoticesWorkBehindIt(t *testing.T) {
	for _, class := range []stop.Class{stop.Work, stop.Incidental, stop.Callback} {
		simulate(t, func(v *fakeVat) {
			r := v.newRun(v.t.Context(), stop.Plan{})
			v.advance(stop.Finishing)
			v.afterMailboxes = func() { v.drain.Count(class) }
			now, state := r.survey(), v.state()
			if now.isIdle || state.HasAccepted != (class == stop.Work) || state.HasWork != (class != stop.Incidental) {
				v.t.Errorf("after a call of the class %d, the survey found %+v, and left %+v", class, now, state)
			}
			if !r.survey().isIdle {
				v.t.Error("the next survey found work")
			}
		})
	}
}

// The stop recalls each pass, and stays in that phase until its holder has ended it.
func TestPassesAreRecalled(t *testing.T) {
	simulate(t, func(v *fakeVat) {
		for _, hasToken := range []bool{false, true} {
			applicant := stop.Applicant{Peer: "alice", HasToken: hasToken}
			pass := v.Admit(applicant, nil)
			go func() {
				<-pass.Recalled
				time.Sleep(2 * time.Second)
				v.note(fmt.Sprint("end, with token: ", hasToken, ", gets another: ", v.Admit(applicant, nil) != nil))
				pass.End()
			}()
		}
		v.stopWithin(10*time.Second, stop.Plan{})
		v.wantTimeline(
			"2s Retiring: end, with token: false, gets another: false",
			"4s Recalling: end, with token: true, gets another: false",
			"4s Stopped: close")
	})
}

// The stop waits for a Shutdown method only if accepted work, a stage or a handover may have caused it.
func TestAwaitedCleanups(t *testing.T) {
	for _, tt := range []struct {
		name                                      string
		hasWork, servesAll, isHandover, isDurable bool
		want                                      bool
	}{
		{name: "during work", hasWork: true, want: true},
		{name: "begun by a stage", servesAll: true, want: true},
		{name: "of a durable object in a handover", isHandover: true, isDurable: true, want: true},
		{name: "of another actor in a handover", isHandover: true},
		{name: "caused by a goroutine", isDurable: true},
	} {
		simulate(t, func(v *fakeVat) {
			r := v.newRun(v.t.Context(), stop.Plan{})
			v.advance(stop.Finishing)
			v.drain.HasAccepted.Store(tt.hasWork)
			v.servesAll.Store(tt.servesAll)
			v.isHandover = tt.isHandover
			end := v.BeginCleanup(fakeActor{isDurable: tt.isDurable})
			if isAwaited := !r.survey().isIdle; isAwaited != tt.want {
				v.t.Errorf("a cleanup %s is awaited: %v, want %v", tt.name, isAwaited, tt.want)
			}
			if end(nil); !r.survey().isIdle {
				v.t.Errorf("a cleanup %s is awaited after its end", tt.name)
			}
		})
	}
}

// Timers begin while accepted work remains. After that, they do only for an actor with a call that may be waiting for them.
func TestTimersEndWithTheWork(t *testing.T) {
	simulate(t, func(v *fakeVat) {
		v.queue(engine.KindCall, stop.Work, 2*time.Second)
		v.queue(engine.KindCallback, stop.Callback, 4*time.Second)
		for _, at := range []time.Duration{time.Second, 3 * time.Second} {
			time.AfterFunc(at, func() {
				v.note(fmt.Sprintf("any actor: %v, with a detached call: %v, as a callback: %v, deliveries: %v",
					v.AdmitsCallbacks(fakeActor{}), v.AdmitsCallbacks(fakeActor{hasDetachedCall: true}),
					v.AdmitCallback().IsCallback(), v.AdmitsDeliveries()))
			})
		}
		v.stopWithin(10*time.Second, stop.Plan{})
		v.wantTimeline(
			"1s Finishing: any actor: true, with a detached call: true, as a callback: true, deliveries: true",
			"3s Finishing: any actor: false, with a detached call: true, as a callback: false, deliveries: false",
			"4s Stopped: close")
	})
}

// The result is nil only if nothing was lost.
func TestResultReportsLosses(t *testing.T) {
	for want, lose := range map[string]func(v *fakeVat){
		"3 values of topics were dropped":                         func(v *fakeVat) { v.TopicDropped(3) },
		"2 values for web pages were dropped":                     func(v *fakeVat) { v.PageDropped(2) },
		"1 one-way messages were sent to actors that had stopped": func(v *fakeVat) { v.update(func() { v.deadLetters++ }) },
	} {
		simulate(t, func(v *fakeVat) {
			v.deadLetters = 5 // from before the stop
			v.stopWithin(10*time.Second, stop.Plan{Unpublish: func() { lose(v) }}, want)
		})
	}
	simulate(t, func(v *fakeVat) {
		v.queue(engine.KindCall, stop.Work, forever)
		time.AfterFunc(time.Second, func() { _ = v.cfg.Close() })
		v.stopWithin(10*time.Second, stop.Plan{}, "the vat was closed before it had finished its work")
	})
	simulate(t, func(v *fakeVat) {
		v.Join(fakeShard{v, forever})
		v.stopWithin(10*time.Second, stop.Plan{}, "durable objects were still waiting for their database")
	})
}

// A slow release of the shards leaves the actors their reserve.
func TestActorsStopDespiteSlowShards(t *testing.T) {
	simulate(t, func(v *fakeVat) {
		v.Join(fakeShard{v, 97 * time.Second})
		v.stopWithin(100*time.Second, stop.Plan{Unpublish: func() { v.note("unpublish") }})
		v.wantTimeline(
			"0s Withdrawing: withdraw shards", "0s StoppingObjects: release shards",
			"1m35s StoppingObjects: unpublish", "1m37s Stopped: close")
	})
}
