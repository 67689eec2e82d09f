package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/jobs/jobapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A world has the hosts a and b, the workers w1 and w2, and an owner whose job has just started.
type world struct {
	*nodetest.Simulation
	t     *testing.T
	owner *vatwork.Client
	job   jobapi.Job
	words []string
}

func simulate(t *testing.T, takes time.Duration, f func(t *testing.T, w world)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		w, key := world{Simulation: sim, t: t}, filepath.Join(t.TempDir(), "owner.pem")
		identity, err := transport.LoadIdentity(key)
		if err != nil {
			t.Fatal(err)
		}
		sim.Deploy("w1", serveWorker)
		sim.Deploy("w2", serveWorker)
		for _, name := range []string{"a", "b"} {
			sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
				return serveJobs(ctx, node, sim.Database(node), identity.ID())
			})
		}
		// sim.Dial would put the client on every node's allowlist, and list the workers among its nodes.
		w.owner, err = vatwork.Dial(t.Context(), vatwork.ClientConfig{Key: key, Nodes: []string{address(sim.Node("a")), address(sim.Node("b"))}})
		if err != nil {
			t.Fatal(err)
		}
		defer w.owner.Close()
		w.job = vatwork.Find[jobapi.Job](w.owner, "job")
		for i := range int(takes / pace) {
			w.words = append(w.words, fmt.Sprint(i))
		}
		w.must(func() error { return w.job.Start(t.Context(), strings.Join(w.words, " ")) })
		f(t, w)
	})
}

func (w world) must(f func() error) {
	w.t.Helper()
	if err := vat.Retry(w.t.Context(), f); err != nil {
		w.t.Fatal(err)
	}
}

// worker returns the name of the node that has the job's output.
func (w world) worker() string {
	var output jobapi.Output
	w.must(func() error { output = w.job.Output(w.t.Context()); return output.Resolve(w.t.Context()) })
	return w.Node("a").Member().NameOf(vat.HostOf(w.owner.Vat(), output))
}

// A listener follows a job in the background.
type listener struct {
	done chan error

	mu    sync.Mutex
	words []string
}

func listen(t *testing.T, job jobapi.Viewer) *listener {
	l := &listener{done: make(chan error, 1)}
	go func() {
		l.done <- follow(t.Context(), job, func(word string) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.words = append(l.words, word)
		})
	}()
	return l
}

func (l *listener) heard() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.words)
}

func (l *listener) wantAll(w world) {
	w.t.Helper()
	if err := <-l.done; err != nil || !slices.Equal(l.heard(), w.words) {
		w.t.Errorf("follow = %v with the words %v, want each of the %d once", err, l.heard(), len(w.words))
	}
}

func TestStreamNeedsNoHost(t *testing.T) {
	simulate(t, 20*time.Second, func(t *testing.T, w world) {
		owner := listen(t, jobapi.Viewer(w.job))
		time.Sleep(time.Second)
		w.Kill(w.Node("a"))
		w.Kill(w.Node("b"))
		owner.wantAll(w)
	})
}

// The job loses its memory again and again, and each time the owner's connections break, too.
func TestStreamResumesAtTheSameWorker(t *testing.T) {
	longtests.Extra(t)
	simulate(t, 20*time.Second, func(t *testing.T, w world) {
		worker, owner := w.worker(), listen(t, jobapi.Viewer(w.job))
		for _, host := range []string{"a", "b", "a", "b", "a", "b"} {
			time.Sleep(2 * time.Second)
			w.Restart(host)
			w.Reset("test") // the host of clients from vatwork.Dial
			if now := w.worker(); now != worker {
				t.Fatalf("the job has changed from %q to %q", worker, now)
			}
		}
		owner.wantAll(w)
	})
}

func TestStreamResumesAtAnotherWorker(t *testing.T) {
	for _, how := range []string{"crash", "stop"} {
		t.Run(how, func(t *testing.T) {
			simulate(t, 20*time.Second, func(t *testing.T, w world) {
				owner := listen(t, jobapi.Viewer(w.job))
				time.Sleep(5 * time.Second)
				if worker := w.Node(w.worker()); how == "crash" {
					w.Kill(worker)
				} else if err := worker.Close(); err != nil {
					t.Error(err)
				}
				owner.wantAll(w)
			})
		})
	}
}

// TestLinkSurvivesMovesUntilRevoked crashes each host once, so that the job and the guest both fail over.
func TestLinkSurvivesMovesUntilRevoked(t *testing.T) {
	simulate(t, 2*time.Minute, func(t *testing.T, w world) {
		ctx := t.Context()
		var link string
		w.must(func() (err error) { link, err = w.job.Share(ctx); return err })
		view, client, err := saved.Dial[jobapi.Viewer](ctx, link)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		guest := listen(t, view)
		for _, host := range []string{"a", "b"} {
			w.Kill(w.Node(host))
			for began, before := time.Now(), len(guest.heard()); len(guest.heard()) < before+10; time.Sleep(time.Second) {
				if len(guest.done) > 0 {
					t.Fatalf("the guest's stream has ended since %s crashed: %v", host, <-guest.done)
				}
				if time.Since(began) > 10*time.Second {
					t.Fatalf("the guest's stream has stalled since %s crashed", host)
				}
			}
			w.Restart(host)
			time.Sleep(2 * time.Second)
		}
		if err := jobapi.Job(view).Unshare(ctx); !errors.Is(err, vat.Forbidden) {
			t.Errorf("the guest's Unshare = %v, want Forbidden", err)
		}

		w.must(func() error { return w.job.Unshare(ctx) })
		if err := <-guest.done; !errors.Is(err, saved.Gone) {
			t.Errorf("the guest's stream ended with %v, want Gone", err)
		}
		if heard := guest.heard(); len(heard) == len(w.words) || !slices.Equal(heard, w.words[:len(heard)]) {
			t.Errorf("the guest heard %v, want only the first words, each once", heard)
		}
		if _, _, err := saved.Dial[jobapi.Viewer](ctx, link); !errors.Is(err, saved.Gone) {
			t.Errorf("Dial = %v, want Gone", err)
		}
		if w.worker() == "" {
			t.Error("the owner has lost its direct reference, too")
		}
	})
}

func TestRun(t *testing.T) {
	dir, err := os.MkdirTemp("", "vw") // a short path, for sockets
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	t.Setenv("XDG_CONFIG_HOME", dir) // keeps the nodes apart from the user's
	t.Setenv("HOME", dir)
	var out strings.Builder
	err = run(t.Context(), dir, &out)
	want := "owner: straight\nowner: from\nowner: the\nowner: worker\nguest: straight\nguest: from\nguest: the\nguest: worker\n" +
		"guest, after unshare: the saved reference is gone\n"
	if err != nil || out.String() != want {
		t.Errorf("run = %v, and printed:\n%s", err, &out)
	}
}
