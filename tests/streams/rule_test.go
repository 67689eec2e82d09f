package streams_test

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/tests/twoparty"
)

// This file checks the rule for every kind of sender and receiver: after an item has failed, or gone to another instance, whatever
// follows fails.

const hasMoved = "send the stream again"

// simulateFile runs f with a receiver, and a store at another node.
func simulateFile(t *testing.T, serve kind, f func(w *world)) {
	simulate(t, func(w *world) {
		w.Start("store", quiet)
		for _, host := range []string{"a", "b"} {
			w.Node(host).Vat().AddSchemas(twoparty.RegisterAlias)
		}
		w.offer("store", "store", plainObject(writer{file: &w.store, goes: true}))
		serve(w)
	}, func(w *world, _ string) {
		w.file.take()
		f(w)
	})
}

// send writes items, and returns the first error.
func (u upload) send(items ...uint32) error {
	for _, n := range items {
		if err := u.write(n); err != nil {
			return err
		}
	}
	return nil
}

// wantWhole sends the last items of an upload of four, which has to succeed.
func (w *world) wantWhole(name string, u upload, items ...uint32) {
	w.Helper()
	err := u.send(items...)
	count, last := u.done()
	if err = cmp.Or(err, last); err != nil || count != 4 {
		w.Errorf("%s: the final call has committed %d of 4 items, and returned %v", name, count, err)
	}
	w.file.take()
}

// wantFailure sends the last items of an upload, which has to fail. Only a call that passes the reference on may commit it.
func (w *world) wantFailure(s uploader, u upload, text string, items ...uint32) {
	w.Helper()
	err := u.send(items...)
	if err == nil {
		_, err = u.done()
	}
	time.Sleep(time.Second)
	if err == nil || !strings.Contains(err.Error(), text) {
		w.Errorf("%s: the upload has returned %v, want %q", s.name, err, text)
	}
	if _, commits := w.file.take(); commits > 0 && !s.passes {
		w.Errorf("%s: the final call has run", s.name)
	}
	if u.reset != nil {
		_ = u.reset()
	}
}

func TestFinalCallNeedsEveryItem(t *testing.T) {
	for _, r := range receivers {
		t.Run(r.name, func(t *testing.T) {
			if r.name != "handed off" {
				longtests.Extra(t)
			}
			simulateFile(t, r.kind, func(w *world) {
				for _, s := range uploaders {
					open := s.prepare(w)
					if s.passes && r.goes { // The recipient's call may overtake the items, which fails the stream first.
						w.wantFailure(s, open(), "", 1, 2, 3, 0)
						continue
					}
					w.wantFailure(s, open(), diskFull, 1, 2, 3, 0)
					u := open()
					w.wantWhole(s.name, u, 1, 2, 3, 4)
					fixture.Check(w.T, u.send(1, 0))
					time.Sleep(time.Second) // The failure is known by now.
					w.wantFailure(s, u, diskFull)
				}
			})
		})
	}
}

// acrossMove begins three uploads for each sender, and stops the node a. One has sent two items, one will send no more, and one is
// complete.
func (w *world) acrossMove(prepare func(), after func(s uploader, half, rest, complete upload)) {
	var checks []func()
	for _, s := range uploaders {
		if s.name == "host" {
			continue
		}
		open := s.prepare(w)
		half, rest, complete := open(), open(), open()
		w.wantWhole(s.name, complete, 1, 2, 3, 4)
		fixture.Check(w.T, half.send(1, 2))
		fixture.Check(w.T, rest.send(1, 2))
		time.Sleep(time.Second)
		w.file.take()
		checks = append(checks, func() { after(s, half, rest, complete) })
	}
	prepare()
	fixture.Check(w.T, w.Node("a").Close())
	time.Sleep(5 * time.Second)
	for _, check := range checks {
		check()
	}
}

func TestFinalCallFailsIfNameMoves(t *testing.T) {
	for name, serve := range map[string]kind{"Find": named, "FindBalanced": balanced} {
		t.Run(name, func(t *testing.T) {
			if name != "Find" {
				longtests.Extra(t)
			}
			simulateFile(t, serve, func(w *world) {
				w.acrossMove(func() {}, func(s uploader, half, rest, complete upload) {
					w.wantFailure(s, half, hasMoved, 3, 4)
					w.wantFailure(s, rest, hasMoved)
					w.wantWhole(s.name, complete, 1, 2, 3, 4)
				})
			})
		})
	}
}

func TestStoredItemsSurviveMove(t *testing.T) {
	longtests.Extra(t)
	simulateFile(t, func(w *world) { w.file.stores = true; durable(w) }, func(w *world) {
		w.acrossMove(func() { w.serveFiles("b") }, func(s uploader, half, _, _ upload) {
			w.file.items = 2
			w.wantWhole(s.name, half, 3, 4)
		})
	})
}

func TestUnstoredItemsDontSurviveMove(t *testing.T) {
	for name, rest := range map[string][]uint32{"more items": {3, 4}, "only the final call": nil} {
		t.Run(name, func(t *testing.T) {
			simulateFile(t, durable, func(w *world) {
				var checks []func()
				for _, s := range uploaders {
					if s.name == "host" || s.name == "capnpc-go passes" { // The latter has the same client as "capnpc-go".
						continue
					}
					u := s.prepare(w)()
					aside(func() { fixture.Check(w.T, u.send(1, 2)) }) // One goroutine's references from At share a stream.
					checks = append(checks, func() { w.wantFailure(s, u, hasMoved, rest...) })
				}
				time.Sleep(5 * time.Second)
				w.serveFiles("b")
				fixture.Check(w.T, w.Node("a").Close())
				time.Sleep(5 * time.Second)
				for _, check := range checks {
					aside(check)
				}
			})
		})
	}
}
