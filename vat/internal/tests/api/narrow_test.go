package api

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	gorpc "capnproto.org/go/capnp/v3/rpc"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/vaultapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
	"github.com/vatwork/vatwork/vat/ref/std/persistent"
)

var onlyWindow = vat.Only(vaultapi.WindowMethods)

// waysIn are the ways in which the holder of a narrowed reference x gets another reference to a vault. at is the vat of the holder.
var waysIn = map[string]func(b *bank, at string, x vaultapi.Window) vaultapi.Window{
	"conversion": func(_ *bank, _ string, x vaultapi.Window) vaultapi.Window { return x },
	"client of capnpc-go": func(b *bank, at string, x vaultapi.Window) vaultapi.Window {
		return vat.FromClient[vaultapi.Window](b.at(at).Vat, vat.ToClient(nil, x))
	},
	"pipelining": func(b *bank, _ string, x vaultapi.Window) vaultapi.Window {
		return x.Itself(b.Context()).Itself(b.Context())
	},
	"results": func(b *bank, _ string, x vaultapi.Window) vaultapi.Window {
		return b.resolved(x.Itself(b.Context()))
	},
	"AnyPointer": func(b *bank, _ string, x vaultapi.Window) vaultapi.Window {
		anything, err := x.Hidden(b.Context())
		list, wrong := ref.As[[]vaultapi.Window](anything)
		if err != nil || wrong != nil {
			b.Fatal(err, wrong)
		}
		return list[0]
	},
	"promise": func(b *bank, _ string, x vaultapi.Window) vaultapi.Window { return x.Later(b.Context()) },
	"resolved promise": func(b *bank, _ string, x vaultapi.Window) vaultapi.Window {
		defer time.Sleep(time.Minute)
		return b.resolved(x.Later(b.Context()))
	},
	"early return":        func(b *bank, _ string, x vaultapi.Window) vaultapi.Window { return x.Early(b.Context()) },
	"pipelined tail call": func(b *bank, _ string, x vaultapi.Window) vaultapi.Window { return x.Next(b.Context()) },
	"tail call": func(b *bank, _ string, x vaultapi.Window) vaultapi.Window {
		return b.resolved(x.Next(b.Context()))
	},
	"callback": func(b *bank, _ string, x vaultapi.Window) (got vaultapi.Window) {
		if err := x.Visit(b.Context(), vaultapi.VisitorFunc(func(_ context.Context, vault vaultapi.Window) error {
			got = vault
			return nil
		})); err != nil {
			b.Fatal(err)
		}
		return got
	},
	"there and back": func(b *bank, _ string, x vaultapi.Window) vaultapi.Window {
		return b.resolved(x.Echo(b.Context(), x.Echo(b.Context(), x)))
	},
	"promise of the holder": func(b *bank, at string, x vaultapi.Window) vaultapi.Window {
		promise, resolver := vat.NewPromise[vaultapi.Window](b.at(at).Vat)
		defer resolver.Fulfill(x)
		defer synctest.Wait()
		return x.Echo(b.Context(), promise)
	},
	"narrowing again, to more": func(b *bank, at string, x vaultapi.Window) vaultapi.Window {
		wider, _ := b.narrow(at, x, vat.Only(vaultapi.VaultMethods))
		return wider.Itself(b.Context())
	},
	"more handoffs": func(b *bank, at string, x vaultapi.Window) vaultapi.Window {
		return b.pass(b.pass(x, at, "dave"), "dave", "bob").Itself(b.Context())
	},
}

func (b *bank) resolved(x vaultapi.Window) vaultapi.Window {
	b.Helper()
	if err := x.Resolve(b.Context()); err != nil {
		b.Fatal(err)
	}
	return x
}

// holders are the places where a narrowed reference is checked and held. Each returns the vat of the holder.
var holders = map[string]func(b *bank) (at string, x vaultapi.Window, grant *vat.Grant){
	"checked by the host": func(b *bank) (string, vaultapi.Window, *vat.Grant) {
		x, grant := b.narrow("bob", b.whole, onlyWindow)
		return "alice", b.pass(x, "bob", "alice"), grant
	},
	"checked by the giver": func(b *bank) (string, vaultapi.Window, *vat.Grant) {
		live, relay := vat.NewRelay[vaultapi.Window](b.at("bob").Vat)
		relay.Connect(vat.ToClient(nil, b.whole))
		x, grant := b.narrow("bob", live, onlyWindow)
		return "alice", b.pass(x, "bob", "alice"), grant
	},
	"held by the host": func(b *bank) (string, vaultapi.Window, *vat.Grant) {
		x, grant := b.narrow("carol", vaultapi.Window(b.carol.handle), onlyWindow)
		return "carol", x, grant
	},
}

// TestNarrowNoWayAround tries each way from a narrowed reference to the forbidden method. Whatever it leads to takes allowed calls, refuses
// the forbidden one, and ends with the grant.
func TestNarrowNoWayAround(t *testing.T) {
	for place, hold := range holders {
		for name, way := range waysIn {
			t.Run(place+"/"+name, func(t *testing.T) {
				inBank(t, func(b *bank) {
					at, x, grant := hold(b)
					got := way(b, at, x)
					b.wantCode("Open()", vaultapi.Vault(got).Open(b.Context()), vat.Forbidden)
					if err := look(b.Context(), got); err != nil {
						b.Errorf("Look() = %v", err)
					}
					b.wantCode("Open() after an allowed call", vaultapi.Vault(got).Open(b.Context()), vat.Forbidden)
					b.wantError("Open() by the vault itself", x.OpenOther(b.Context(), got), exc.Failed, string(vat.Forbidden)) // a method passes on only the text
					if err := grant.Revoke(b.Context()); err != nil {
						b.Fatal(err)
					}
					b.wantCode("Look() after Revoke", look(b.Context(), got), vat.Revoked)
					if err := look(b.Context(), b.whole); err != nil {
						b.Errorf("Look() on the original = %v", err)
					}
				})
			})
		}
	}
}

// TestNarrowDirect shows that calls go to the host after two handoffs, and need neither the vat that has narrowed the reference nor the one
// that has passed it on.
func TestNarrowDirect(t *testing.T) {
	inBank(t, func(b *bank) {
		x, _ := b.narrow("bob", b.whole, vat.Only(vaultapi.VaultMethods, "Look"))
		atDave := b.resolved(b.pass(b.pass(x, "bob", "alice"), "alice", "dave"))
		b.at("bob").close()
		b.at("alice").close()
		if err := look(b.Context(), atDave); err != nil {
			b.Errorf("Look() = %v", err)
		}
		b.wantCode("Itself(), which was not named", atDave.Itself(b.Context()).Resolve(b.Context()), vat.Forbidden)
		synctest.Wait()
		all := b.carol.vat.Narrowed()
		if len(all) != 1 || all[0].By != id("bob") || !slices.Equal(all[0].Methods, []string{"Window.look"}) ||
			!slices.Equal(all[0].Holders, []transport.VatID{id("dave")}) {
			b.Errorf("Narrowed() = %+v, want Bob's, with Window.look, held by Dave", all)
		}
		atDave.Release()
		synctest.Wait()
		if all := b.carol.vat.Narrowed(); len(all) > 0 {
			b.Errorf("Narrowed() = %+v after the last release", all)
		}
	})
}

// TestRevokeRunning revokes a reference while calls run: at the host, at a third vat, and in methods that don't return. All fail without
// any time passing, also those on a reference that was derived from it.
func TestRevokeRunning(t *testing.T) {
	for place, hold := range holders {
		t.Run(place, func(t *testing.T) {
			inBank(t, func(b *bank) {
				ctx := b.Context()
				at, x, grant := hold(b)
				derived, _ := b.narrow(at, x, vat.Only(vaultapi.WindowMethods, "wait"))
				atDave := b.pass(derived, at, "dave")
				other := inBackground(func() error { return b.whole.Wait(ctx, false) })
				lost := vat.Watch(ctx, b.at("dave").Vat, atDave)
				calls := []<-chan error{
					inBackground(func() error { return x.Wait(ctx, true) }),
					inBackground(func() error { return x.WaitNext(ctx, true) }),
					inBackground(func() error { return atDave.Wait(ctx, true) }),
					inBackground(func() error { return look(ctx, x.Later(ctx)) }),
					lost,
				}
				if len(b.carol.begun) != 3 || len(b.erin.begun) != 1 || len(lost) > 0 {
					b.Fatalf("%d and %d calls run, want 3 and 1; Watch has reported %d errors", len(b.carol.begun), len(b.erin.begun), len(lost))
				}
				began := time.Now()
				if err := grant.Revoke(ctx); err != nil {
					b.Fatal(err)
				}
				for _, result := range calls {
					b.wantCode("a running call", receive(b.world, "end of a call", result), vat.Revoked)
				}
				synctest.Wait()
				if len(b.carol.ended) != 2 || len(b.erin.ended) != 1 || len(other) > 0 || time.Since(began) > 0 {
					b.Errorf("after %v, %d and %d contexts have ended, want 2 and 1 at once", time.Since(began), len(b.carol.ended), len(b.erin.ended))
				}
				if cause := <-b.carol.ended; place != "checked by the giver" {
					b.wantCode("the cause of a method's context", cause, vat.Revoked)
				}
				time.Sleep(time.Minute)
				if numbers, _ := b.carol.seen(); len(numbers) > 0 {
					b.Error("a call that waited for a promise has run after Revoke")
				}
			})
		})
	}
}

// TestRevokeDerived revokes only what a holder has derived. Its own reference goes on, and it can't revoke that of others.
func TestRevokeDerived(t *testing.T) {
	inBank(t, func(b *bank) {
		at, x, _ := holders["checked by the host"](b)
		derived, grant := b.narrow(at, x)
		for range 2 {
			if err := grant.Revoke(b.Context()); err != nil {
				b.Error(err)
			}
		}
		b.wantCode("Look() on the derived reference", look(b.Context(), derived), vat.Revoked)
		_, _, err := vat.Narrow(b.Context(), b.at(at).Vat, derived)
		b.wantCode("Narrow() of a revoked reference", err, vat.Revoked)
		if err := look(b.Context(), x); err != nil {
			b.Errorf("Look() on the original = %v", err)
		}
	})
}

// TestRevokeCallback shows that the object can't reach a callback of the holder after Revoke.
func TestRevokeCallback(t *testing.T) {
	inBank(t, func(b *bank) {
		at, x, grant := holders["checked by the host"](b)
		waysIn["callback"](b, at, x)
		if err := grant.Revoke(b.Context()); err != nil {
			b.Fatal(err)
		}
		b.wantCode("Meet()", b.carol.visitor.Meet(b.Context(), vaultapi.Window{}), vat.Revoked)
	})
}

// TestRevokeAfterLoss takes a reference back although the session in which it was narrowed has ended.
func TestRevokeAfterLoss(t *testing.T) {
	inBank(t, func(b *bank) {
		_, x, grant := holders["checked by the host"](b)
		b.resolved(x)
		b.at("bob").EndSession(id("carol"), "a test")
		synctest.Wait()
		if err := look(b.Context(), x); err != nil {
			b.Errorf("Look() = %v", err)
		}
		if err := grant.Revoke(b.Context()); err != nil {
			b.Fatal(err)
		}
		b.wantCode("Look() after Revoke", look(b.Context(), x), vat.Revoked)
	})
}

// TestRevokeUnreachable shows that Revoke doesn't claim success while the host may still take calls.
func TestRevokeUnreachable(t *testing.T) {
	inBank(t, func(b *bank) {
		_, _, grant := holders["checked by the host"](b)
		b.at("carol").close()
		b.wantError("Revoke()", grant.Revoke(b.Context()), exc.Disconnected, "not revoked")
	})
}

// TestNarrowOrder makes calls on a reference in results before, while and after these arrive. They keep their order.
func TestNarrowOrder(t *testing.T) {
	for place, hold := range holders {
		for _, way := range []string{"pipelining", "promise", "pipelined tail call"} {
			t.Run(place+"/"+way, func(t *testing.T) {
				inBank(t, func(b *bank) {
					at, x, _ := hold(b)
					var want []uint32
					var calls []*ref.Call
					got := waysIn[way](b, at, x)
					for n := range uint32(300) {
						c := ref.Begin(b.Context(), got.Ref, &vaultapi.WindowMethods(nil, nil)[0].Method, capnp.ObjectSize{DataSize: 8}, 0)
						c.Params().SetUint32(0, n)
						c.Start()
						if want, calls = append(want, n), append(calls, c); n%100 == 99 {
							time.Sleep(time.Second)
						}
					}
					for _, c := range calls {
						if err := c.Wait().Err(); err != nil {
							b.Fatal(err)
						}
						c.End()
					}
					atCarol, _ := b.carol.seen()
					atErin, _ := b.erin.seen()
					if got := append(atCarol, atErin...); !slices.Equal(got, want) {
						b.Errorf("the calls have arrived as %v", got)
					}
				})
			})
		}
	}
}

// TestNarrowCancel gives up calls on a narrowed reference: by the context, and with the vat. Their methods learn of it.
func TestNarrowCancel(t *testing.T) {
	inBank(t, func(b *bank) {
		at, x, _ := holders["checked by the host"](b)
		ctx, cancel := context.WithCancel(b.Context())
		inBackground(func() error { return x.WaitNext(ctx, false) })
		inBackground(func() error { return x.Wait(b.Context(), false) })
		cancel()
		receive(b.world, "end of the canceled method", b.erin.ended)
		b.at(at).close()
		b.wantError("the cause of the context", receive(b.world, "end of the other method", b.carol.ended), exc.Disconnected, "alice")
	})
}

func TestNarrowLimits(t *testing.T) {
	inBank(t, func(b *bank) {
		ctx := b.Context()
		wantCalls := func(x vaultapi.Window, n int) (next error) {
			b.Helper()
			for i := range n {
				if err := look(ctx, x); err != nil {
					b.Errorf("call %d of %d = %v", i+1, n, err)
				}
			}
			return look(ctx, x)
		}
		few, _ := b.narrow("bob", b.whole, vat.MaxCalls(3))
		b.wantCode("the fourth call, on a result of the first one", wantCalls(few.Itself(ctx), 2), vat.Forbidden)
		slow, _ := b.narrow("bob", b.whole, vat.MaxCallsPerSecond(4))
		b.wantError("the fifth call", wantCalls(slow, 4), exc.Overloaded, "4 calls a second")
		time.Sleep(time.Second / 2)
		b.wantError("the third call after half a second", wantCalls(slow, 2), exc.Overloaded, "4 calls a second")
		time.Sleep(time.Minute)
		b.wantError("the fifth call after a minute", wantCalls(slow, 4), exc.Overloaded, "4 calls a second")

		end := time.Now().Add(10 * time.Minute)
		brief, _ := b.narrow("bob", b.whole, vat.Expires(end))
		b.wantCode("a call that runs at the end", brief.Wait(ctx, false), vat.Revoked)
		if !time.Now().Equal(end) {
			b.Errorf("the reference has ended at %v, want %v", time.Now(), end)
		}
	})
}

func TestNarrowRefused(t *testing.T) {
	inBank(t, func(b *bank) {
		bob := b.at("bob").Vat
		for want, term := range map[string]vat.Term{
			`has no method "lok"`: vat.Only(vaultapi.WindowMethods, "look", []string{"lok"}),
			"instead of a string": vat.Only(vaultapi.WindowMethods, nil),
			"no method is given":  vat.Only(func(all []ref.Method, _ any) []ref.Method { return all }),
			"MaxCalls(0)":         vat.MaxCalls(0),
			"no empty list":       vat.Only(vaultapi.WindowMethods, []string(nil)),
			"at most 256":         vat.Only(func([]ref.Method, any) []ref.Method { return slices.Repeat(vaultapi.VisitorMethods(nil, nil), 257) }),
		} {
			_, _, err := vat.Narrow(b.Context(), bob, b.whole, term)
			b.wantError("Narrow()", err, exc.Failed, want)
		}
		_, _, err := vat.Narrow(b.Context(), bob, vaultapi.Window{})
		b.wantError("Narrow() of null", err, exc.Failed, "null")

		x := b.whole
		for range 32 {
			x, _ = b.narrow("bob", x)
		}
		_, _, err = vat.Narrow(b.Context(), bob, x)
		b.wantError("Narrow() once more", err, exc.Failed, "32 times")
		_, err = persistent.Persistent[string, ref.Any]{Ref: x.Ref}.Save(b.Context(), persistent.PersistentSaveParams[string, ref.Any]{})
		b.wantCode("Save()", err, vat.Forbidden)
	})
}

// TestNarrowCircle resolves a promise to its own narrowed echo. Calls fail, and don't go round forever.
func TestNarrowCircle(t *testing.T) {
	inBank(t, func(b *bank) {
		_, x, _ := holders["held by the host"](b)
		promise, resolver := vat.NewPromise[vaultapi.Window](b.carol.vat)
		echo := x.Echo(b.Context(), promise)
		synctest.Wait()
		resolver.Fulfill(echo)
		b.wantError("Look()", look(b.Context(), echo), exc.Failed, "goes in a circle")
	})
}

// TestNarrowBehindProxy narrows an object behind a proxy that forwards every call. The host must not answer
// with a reference that leads around the proxy. So the vat that asks checks the calls.
func TestNarrowBehindProxy(t *testing.T) {
	inBank(t, func(b *bank) {
		ctx, bob := b.Context(), b.at("bob")
		other := bob.connected("alice")
		c := vat.ToClient(nil, b.resolved(b.whole))
		defer c.Release()
		answer, release := vatnet.Narrowing(c).Narrow(ctx, func(p vatnet.Narrowing_narrow_Params) error {
			return p.SetObject(capnp.Client(other.AddRef()))
		})
		defer release()
		if _, err := answer.Struct(); !capnp.IsUnimplemented(err) {
			b.Errorf("narrow() for another capability than the called one = %v, want unimplemented", err)
		}
	})
}

// onlyMethods returns a server of go-capnp that has the methods of s, and none of a vat's built-in interfaces.
func onlyMethods[S any](t *testing.T, generated func([]ref.Method, S) []ref.Method, s S) capnp.Client {
	v := fixture.Must(vat.New(vat.Config{}))
	t.Cleanup(func() { kernel.Of(v).Abort() })
	object := vat.ToClient(v, ref.New(generated(nil, s), nil))
	t.Cleanup(object.Release)
	var methods []server.Method
	for _, m := range generated(nil, s) {
		methods = append(methods, server.Method{Method: m.Method, Impl: func(ctx context.Context, c *server.Call) error {
			answer, release := object.SendCall(ctx, capnp.Send{Method: m.Method, ArgsSize: c.Args().Size(), PlaceArgs: func(to capnp.Struct) error { return to.CopyFrom(c.Args()) }})
			defer release()
			results, err := answer.Struct()
			if err != nil {
				return err
			}
			return fixture.Must(c.AllocResults(results.Size())).CopyFrom(results)
		}})
	}
	return capnp.NewClient(server.New(methods, nil, nil))
}

// TestNarrowForeignHost narrows an object of a program with only go-capnp, which doesn't understand the request. The vat checks the calls
// itself.
func TestNarrowForeignHost(t *testing.T) {
	inBank(t, func(b *bank) {
		bob := b.at("bob").Vat
		here, there := net.Pipe()
		conn := gorpc.NewConn(gorpc.NewStreamTransport(there), &gorpc.Options{
			BootstrapClient: onlyMethods(b.T, vaultapi.VaultMethods, vaultapi.VaultServer(b.erin)),
		})
		defer conn.Close()
		c, err := bob.AttachTwoParty(here)
		if err != nil {
			b.Fatal(err)
		}
		x, grant := b.narrow("bob", vat.FromClient[vaultapi.Window](bob, c), onlyWindow)
		atAlice := b.pass(x, "bob", "alice")
		if err := look(b.Context(), atAlice); err != nil {
			b.Errorf("Look() = %v", err)
		}
		b.wantCode("Open()", vaultapi.Vault(atAlice).Open(b.Context()), vat.Forbidden)
		if err := grant.Revoke(b.Context()); err != nil {
			b.Error(err)
		}
		b.wantCode("Look() after Revoke", look(b.Context(), atAlice), vat.Revoked)
	})
}

// TestNarrowClients narrows an object of capnpc-go's code, whose clients are released by hand. A reference in parameters ends with the grant,
// also if caller and object are in one vat, and all tables are empty in the end.
func TestNarrowClients(t *testing.T) {
	for _, host := range []string{"alice", "bob"} {
		inWorld(t, func(w *world) {
			alice, object := w.at("alice"), w.at(host).object
			whole := alice.local
			if host != "alice" {
				whole = alice.reach(host)
			}
			x, grant, err := vat.Narrow(w.Context(), alice.Vat, whole, vat.Only(testapi.Probe_Methods, "keep", "note"))
			if err != nil {
				w.Fatal(err)
			}
			defer x.Release()
			if err := keep(w.Context(), x, alice.reach("carol")); err != nil {
				w.Fatal(err)
			}
			kept := object.kept()
			defer kept.Release()
			if err := errors.Join(note(w.Context(), kept, 1), grant.Revoke(w.Context())); err != nil {
				w.Error(err)
			}
			if err := note(w.Context(), kept, 2); !errors.Is(err, vat.Revoked) {
				w.Errorf("Note() on the parameter at %s after Revoke = %v", host, err)
			}
		}, "alice", "bob", "carol")
	}
}

// TestNarrowBounded lets a peer ask for narrowed references without end. They count in its share of the memory, and only while it holds them.
func TestNarrowBounded(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start("small", func(cfg *vat.Config, _ *transport.Config) { cfg.Limits.PeerBytes = 100 << 10 })
		alice := w.at("alice")
		whole := alice.reach("small")
		for range 2 {
			var grants []*vat.Grant
			for range 100 {
				x, grant, err := vat.Narrow(w.Context(), alice.Vat, whole)
				if err != nil {
					w.wantError("Narrow()", err, exc.Overloaded, "PeerBytes")
					w.wantError("its cause", errors.Unwrap(err), exc.Overloaded, "PeerBytes")
					break
				}
				x.Release()
				grants = append(grants, grant)
			}
			if len(grants) < 10 || len(grants) == 100 {
				w.Errorf("the peer got %d narrowed references, want some", len(grants))
			}
			for _, grant := range grants {
				if err := grant.Revoke(w.Context()); err != nil {
					w.Error(err)
				}
			}
			synctest.Wait()
		}
	}, "alice")
}
