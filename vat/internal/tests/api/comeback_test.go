package api

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// refuse makes the next n constructors at path fail.
func (tr *troupe) refuse(path string, n int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.refusals[path] = n
}

// With the default budget, a tree outlasts an outage of any length, and has not used up its budget afterwards.
func TestTopLevelActorOutlastsOutage(t *testing.T) {
	for _, failing := range []string{"p", "p/a"} {
		onStage(t, func(tr *troupe) {
			p := tr.mustSpawn(role{name: "p", children: []role{{name: "a"}}})
			tr.refuse(failing, 1e6)
			_, _ = tr.tell(failing, "panic")
			time.Sleep(time.Minute)
			tr.takeLog()
			queued := tr.begin(p, "")
			time.Sleep(10 * time.Minute)
			if n := strings.Count(tr.takeLog(), "!"); n != 120 {
				t.Errorf("%d attempts in ten minutes, want one every five seconds", n)
			}
			tr.refuse(failing, 0)
			if _, err := queued(); err != nil {
				t.Errorf("a call during the outage: %v", err)
			}
			_, _ = p.Greet(tr.Context(), "panic")
			if _, err := p.Greet(tr.Context(), ""); err != nil {
				t.Errorf("a call after the next panic: %v", err)
			}
		})
	}
}

func TestOwnBudgetCountsConstructorErrors(t *testing.T) {
	onStage(t, func(tr *troupe) {
		p := tr.mustSpawn(role{name: "p", policy: actors.Policy{Restarts: 10}})
		tr.refuse("p", 11)
		_, _ = tr.tell("p", "panic")
		_, err := p.Greet(tr.Context(), "")
		tr.wantText("a call", err, "10 restarts within")
	})
}

func TestRestartInterruptsConstructor(t *testing.T) {
	for strategy, want := range map[actors.Strategy]string{
		actors.OneForOne: "+p/a", actors.OneForAll: "+p/a +p/b", actors.RestForOne: "+p/a +p/b",
	} {
		for hang, takes := range map[string]time.Duration{"wait": 0, "hang": 5 * time.Second} {
			onStage(t, func(tr *troupe) {
				tr.mustSpawn(role{name: "p", policy: actors.Policy{Children: strategy}})
				a, err := vat.SpawnActor[greeting.Greeter](tr.puppet("p").self, puppetMethods, func(ctx context.Context, self vat.Actor) (*puppet, error) {
					p, err := tr.construct(self)
					if p.instance == 2 {
						err = p.do(ctx, hang)
					}
					return p, err
				}, vat.Named("a"))
				if err != nil {
					t.Fatal(err)
				}
				_, _ = tr.spawn(tr.puppet("p").self, role{name: "b"})
				_, _ = a.Greet(tr.Context(), "panic")
				tr.takeLog()
				ctx, cancel := context.WithTimeout(tr.Context(), takes+time.Millisecond)
				defer cancel()
				if err := vat.Restart(ctx, tr.vat, a); err != nil {
					t.Fatalf("strategy %d, %s: Restart() = %v", strategy, hang, err)
				}
				if got := strings.TrimPrefix(tr.takeLog(), "canceled "); got != want {
					t.Errorf("strategy %d, %s: the actors did %q, want %q", strategy, hang, got, want)
				}
				tr.wantAnswer(a, "p/a#3")
			})
		}
	}
}

// A restart on request ends the current backoff, but not a later one.
func TestRestartEndsBackoff(t *testing.T) {
	onStage(t, func(tr *troupe) {
		p := tr.mustSpawn(role{name: "p", policy: actors.Policy{Backoff: time.Hour}})
		_, _ = tr.tell("p", "panic")
		_, _ = tr.tell("p", "panic")
		synctest.Wait()
		start := time.Now()
		for range 2 {
			if err := vat.Restart(tr.Context(), tr.vat, p); err != nil || time.Since(start) != 0 {
				t.Errorf("Restart() = %v after %v", err, time.Since(start))
			}
		}
		_, _ = tr.tell("p", "panic")
		tr.wantAnswer(p, "p#5")
		if took := time.Since(start); took != time.Hour {
			t.Errorf("the next backoff took %v, want 1h", took)
		}
	})
}
