package scenario

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/base/vatnet"
)

// toAwait returns a ToAwait for the vat called of.
func toAwait(seg *capnp.Segment, of, nonce string) capnp.Ptr {
	await := must(vatnet.NewToAwait(seg))
	encode(plainID(of), must(await.NewRecipient()))
	check(await.SetNonce([]byte(nonce)))
	return await.ToPtr()
}

// await returns question id with awaitFromThirdParty: the vat called of will answer it.
func (r *raw) await(id uint32, of, nonce string) {
	r.t.Helper()
	r.send(func(m rpc.Message) {
		x := must(m.NewReturn())
		x.SetAnswerId(id)
		x.SetReleaseParamCaps(false)
		check(x.SetAwaitFromThirdParty(toAwait(m.Segment(), of, nonce)))
	})
}

// answer announces the answer to a call that the vat called introducer has forwarded.
func (r *raw) answer(id uint32, introducer, nonce string) {
	r.t.Helper()
	r.send(func(m rpc.Message) {
		a := must(m.NewThirdPartyAnswer())
		a.SetAnswerId(id)
		done := must(vatnet.NewToComplete(m.Segment()))
		encode(plainID(introducer), must(done.NewIntroducer()))
		check(done.SetNonce([]byte(nonce)))
		check(a.SetCompletion(done.ToPtr()))
	})
}

// forward calls import 0, with the results for the vat called recipient.
func (r *raw) forward(id uint32, method, text, recipient, nonce string) {
	r.t.Helper()
	r.forwardTo(onImport(0), id, method, text, recipient, nonce)
}

// forwardTo is like forward, for another target.
func (r *raw) forwardTo(to rawTarget, id uint32, method, text, recipient, nonce string) {
	r.t.Helper()
	r.send(func(m rpc.Message) {
		c := must(m.NewCall())
		writeCall(c, id, to, method, text, nil)
		check(c.SendResultsTo().SetThirdParty(toAwait(m.Segment(), recipient, nonce)))
	})
}

// announced is the first id that a callee can choose for a third-party answer.
const announced = 1 << 30

const nonceB = "fedcba9876543210"

// awaitTest runs f when alice has made the call q, which bob has got as question 0. carol and
// mallory have sessions with alice, too.
func awaitTest(t *testing.T, f func(alice *localCode, bob, carol, mallory *raw)) {
	rawTest(t, []string{"alice"}, func(st *stage) {
		carol, mallory := st.dialRaw("carol", "alice").start(), st.dialRaw("mallory", "alice").start()
		bob := st.dialRaw("bob", "alice").start()
		alice := &localCode{st, st.members[0]}
		bob.call(1, onImport(0), "keep", "b", senderHosted(0))
		bob.want("return 1")
		bob.finish(1)
		alice.do("q = b.creek x")
		bob.want(`call 0 creek "x" on=import 0`)
		f(alice, bob, carol, mallory)
	})
}

// An answer counts only if it comes from the vat that was named, or from the introducer. The nonce
// does not help others.
func TestAwaited(t *testing.T) {
	t.Run("by the vat that was named", func(t *testing.T) {
		awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
			mallory.answer(announced, "bob", nonceA) // before anybody has said that it may
			bob.await(0, "carol", nonceA)
			mallory.answer(announced+1, "bob", nonceA)
			mallory.want("finish 1073741825")
			mallory.ret(announced, "wrong")
			mallory.ret(announced+1, "wrong")
			carol.answer(announced, "mallory", nonceA) // of another introducer
			alice.must("q pending")
			carol.answer(announced+7, "bob", nonceA)
			bob.want("finish 0")
			carol.ret(announced+7, "right")
			alice.must("q returned right")
			carol.answer(announced+8, "bob", nonceA)
			if n := alice.m.v.Exceeded()["refused answers"]; n != 2 {
				t.Errorf("%d refused, want 2", n)
			}
			alice.do("drop q")
			carol.want("finish 1073741831")
			time.Sleep(time.Minute)
			mallory.want("finish 1073741824")
			carol.wantInAnyOrder("finish 1073741824", "finish 1073741832", "unimplemented thirdPartyAnswer", "unimplemented thirdPartyAnswer")
			carol.ret(announced, "nothing")
			carol.ret(announced+8, "late")
		})
	})
	t.Run("which answers first", func(t *testing.T) {
		awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
			carol.answer(announced, "bob", nonceA)
			carol.fail(announced, "no such thing")
			carol.silence()
			alice.must("q pending")
			bob.await(0, "carol", nonceA)
			bob.want("finish 0")
			alice.must("q failed failed no such thing")
			alice.do("drop q")
			carol.want("finish 1073741824")
		})
	})
	t.Run("taken back by the introducer", func(t *testing.T) {
		awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
			bob.await(0, "carol", nonceA)
			bob.answer(announced, "bob", nonceA)
			bob.want("finish 0")
			bob.ret(announced, "after all")
			alice.must("q returned after all")
			carol.answer(announced, "bob", nonceA)
			alice.do("drop q")
			bob.want("finish 1073741824")
			time.Sleep(time.Minute)
			carol.want("finish 1073741824")
			carol.ret(announced, "too late")
		})
	})
	t.Run("forwarded once more", func(t *testing.T) {
		awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
			bob.await(0, "carol", nonceA)
			carol.answer(announced, "bob", nonceA)
			bob.want("finish 0")
			carol.await(announced, "mallory", nonceA)
			mallory.answer(announced, "carol", nonceA)
			carol.want("finish 1073741824")
			mallory.ret(announced, "it was me")
			alice.must("q returned it was me")
			alice.do("drop q")
			mallory.want("finish 1073741824")
		})
	})
}

// A forwarded call waits for its answer as long as a proxied one would, even beyond Limits.Awaited.
func TestAwaitedLong(t *testing.T) {
	awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
		bob.await(0, "carol", nonceA)
		time.Sleep(time.Minute)
		synctest.Wait()
		alice.must("q pending")
		carol.answer(announced, "bob", nonceA)
		bob.want("finish 0")
		carol.ret(announced, "late")
		alice.must("q returned late")
		alice.do("drop q")
		carol.want("finish 1073741824")
	})
}

// The answer has begun. Then its session ends, or the session with the introducer.
func TestAwaitedAndLost(t *testing.T) {
	t.Run("the session of who answers", func(t *testing.T) {
		awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
			bob.await(0, "carol", nonceA)
			carol.answer(announced, "bob", nonceA)
			bob.want("finish 0")
			carol.hangUp()
			alice.must("q failed disconnected connection to carol lost")
			alice.do("drop q")
		})
	})
	t.Run("before it was awaited", func(t *testing.T) {
		awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
			mallory.answer(announced, "bob", nonceA)
			mallory.hangUp()
			bob.await(0, "mallory", nonceA)
			alice.must("q pending")
			bob.answer(announced, "bob", nonceA)
			bob.want("finish 0")
			bob.fail(announced, "mallory is lost")
			alice.must("q failed failed mallory is lost")
			alice.do("drop q")
			bob.want("finish 1073741824")
		})
	})
	t.Run("the session of the introducer", func(t *testing.T) {
		awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
			bob.await(0, "carol", nonceA)
			bob.hangUp()
			alice.must("q failed disconnected connection to bob lost")
			carol.answer(announced, "bob", nonceA)
			carol.want("unimplemented thirdPartyAnswer", "finish 1073741824")
			carol.ret(announced, "too late")
			alice.do("drop q b")
		})
	})
	t.Run("the session of the introducer, but the answer is here", func(t *testing.T) {
		awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
			bob.await(0, "carol", nonceA)
			carol.answer(announced, "bob", nonceA)
			bob.want("finish 0")
			bob.hangUp()
			carol.ret(announced, "here I am")
			alice.must("q returned here I am")
			alice.do("drop q b")
			carol.want("finish 1073741824")
		})
	})
}

// Returns with awaitFromThirdParty that break the protocol.
func TestAwaitFaults(t *testing.T) {
	tests := []struct {
		name  string
		send  func(bob *raw)
		fault string
	}{
		{"no nonce", func(bob *raw) { bob.await(0, "carol", "") }, "nonce"},
		{"a short nonce", func(bob *raw) { bob.await(0, "carol", "short") }, "nonce of 5 bytes"},
		{"twice", func(bob *raw) {
			bob.await(0, "carol", nonceA)
			bob.await(0, "carol", nonceB)
		}, "question 0"},
		{"results after it", func(bob *raw) {
			bob.await(0, "carol", nonceA)
			bob.ret(0, "after all")
		}, "question 0"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
				test.send(bob)
				bob.wantAbort(test.fault)
				alice.must("q failed disconnected")
				alice.do("drop q b")
			})
		})
	}
	t.Run("a nonce for two calls", func(t *testing.T) {
		awaitTest(t, func(alice *localCode, bob, carol, mallory *raw) {
			alice.do("q2 = b.creek y")
			bob.want(`call 1 creek "y"`)
			bob.await(0, "carol", nonceA)
			bob.await(1, "carol", nonceA)
			bob.wantAbort("nonce")
			alice.do("drop q q2 b")
		})
	})
}

// answeredTest runs f with a vat, carol. bob and alice have her bootstrap capability as import 0.
func answeredTest(t *testing.T, f func(carol *localCode, alice, bob *raw)) {
	rawTest(t, []string{"carol"}, func(st *stage) {
		alice, bob := st.dialRaw("alice", "carol").start(), st.dialRaw("bob", "carol").start()
		f(&localCode{st, st.members[0]}, alice, bob)
	})
}

// The results of a call for a third party go to that vat. Both it and the introducer can pipeline
// calls on them.
func TestAnswered(t *testing.T) {
	answeredTest(t, func(carol *localCode, alice, bob *raw) {
		bob.forward(1, "bar", "N", "alice", nonceA)
		bob.want("return 1 resultsSentElsewhere")
		alice.want("thirdPartyAnswer 1073741824 from=bob", "return 1073741824 senderHosted 1")
		bob.call(2, onAnswer(1), "creek", "of bob's")
		alice.call(2, onAnswer(announced), "creek", "of alice's")
		bob.want(`return 2 "of bob's of N"`)
		alice.want(`return 2 "of alice's of N"`)
		for _, r := range []*raw{alice, bob} {
			r.finish(2)
		}
		bob.finish(1)
		bob.forward(1, "fail", "overloaded: busy", "alice", nonceB)
		bob.want("return 1 resultsSentElsewhere")
		alice.want("thirdPartyAnswer 1073741825 from=bob", `return 1073741825 overloaded "busy"`)
		alice.finish(announced + 1)
		bob.finish(1)
		alice.finish(announced)
		alice.release(1, 1)
	})
}

// The call is canceled when both the introducer and the recipient have finished it, in any order. A
// call that has returned is not canceled.
func TestAnsweredAndFinished(t *testing.T) {
	steps := []string{"bob", "alice", "open"}
	for _, order := range permutations(steps) {
		t.Run(order[0]+" "+order[1], func(t *testing.T) {
			answeredTest(t, func(carol *localCode, alice, bob *raw) {
				bob.forward(1, "wait", "g", "alice", nonceA)
				bob.want("return 1 resultsSentElsewhere")
				alice.want("thirdPartyAnswer 1073741824")
				for _, step := range order {
					switch step {
					case "bob":
						bob.finish(1)
					case "alice":
						alice.finish(announced)
					case "open":
						carol.do("open g")
					}
				}
				want := []string{"wait g", "canceled g"}
				if slices.Index(order, "open") < 2 {
					want = want[:1]
				}
				carol.st.wantRan("carol", want...)
				if heard := alice.hear(); len(heard) != 1 {
					t.Errorf("alice heard %q, want one Return", heard)
				}
				bob.silence()
			})
		})
	}
}

func permutations(of []string) [][]string {
	if len(of) < 2 {
		return [][]string{of}
	}
	var all [][]string
	for i, first := range of {
		rest := append(slices.Clone(of[:i]), of[i+1:]...)
		for _, p := range permutations(rest) {
			all = append(all, append([]string{first}, p...))
		}
	}
	return all
}

// If the recipient is lost, the introducer gets the results, even if the call has returned before.
func TestAnsweredAndLost(t *testing.T) {
	t.Run("before it returns", func(t *testing.T) {
		answeredTest(t, func(carol *localCode, alice, bob *raw) {
			bob.forward(1, "wait", "g", "alice", nonceA)
			bob.want("return 1 resultsSentElsewhere")
			alice.hangUp()
			bob.want("thirdPartyAnswer 1073741824 from=bob")
			carol.do("open g")
			bob.want("return 1073741824")
			bob.finish(announced)
			bob.finish(1)
		})
	})
	t.Run("after", func(t *testing.T) {
		answeredTest(t, func(carol *localCode, alice, bob *raw) {
			bob.forward(1, "creek", "x", "alice", nonceA)
			bob.want("return 1 resultsSentElsewhere")
			alice.hangUp()
			bob.want("thirdPartyAnswer 1073741824 from=bob", `return 1073741824 "x of carol"`)
			bob.finish(1)
			bob.finish(announced)
		})
	})
	t.Run("after the introducer has finished", func(t *testing.T) {
		answeredTest(t, func(carol *localCode, alice, bob *raw) {
			bob.forward(1, "wait", "g", "alice", nonceA)
			bob.want("return 1 resultsSentElsewhere")
			bob.finish(1)
			alice.hangUp()
			bob.silence()
			carol.st.wantRan("carol", "wait g", "canceled g")
		})
	})
	t.Run("and so is the introducer", func(t *testing.T) {
		answeredTest(t, func(carol *localCode, alice, bob *raw) {
			bob.forward(1, "wait", "g", "alice", nonceA)
			bob.want("return 1 resultsSentElsewhere")
			bob.hangUp()
			carol.st.wantRan("carol", "wait g")
			alice.hangUp()
			carol.st.wantRan("carol", "wait g", "canceled g")
		})
	})
}
