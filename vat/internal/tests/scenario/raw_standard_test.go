package scenario

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
)

// The raw peers of these tests follow rpc.capnp to the letter, like version 2 of the C++ library, where
// vats differ from it: see docs/contributing/wire.md.
const standard = transport.FeatureHandoff

// TestStandardIntroducer lets a peer introduce a vat to another peer. "disembargo … must be sent to the
// vine".
func TestStandardIntroducer(t *testing.T) {
	recipientTest(t, standard, func(alice *localCode, bob, carol *raw) {
		bob.give(0, senderPromise(1))
		bob.want("finish 0")
		alice.do("c1 = b.creek first")
		bob.want(`call 0 creek "first" on=import 1`)
		bob.resolve(1, thirdParty("carol", nonceA, 2))
		bob.want("disembargo on=import 2 accept", "release 1")
		carol.want("accept 0 from=bob embargo=")
		alice.do("c2 = b.creek second")
		carol.want(`call 1 creek "second" on=answer 0`)
		carol.give(0, senderHosted(7))
		carol.want("finish 0")
		bob.want("release 2")
		bob.ret(0, "1st")
		carol.ret(1, "2nd")
		alice.must("c1 returned 1st")
		alice.must("c2 returned 2nd")
	})
}

// TestStandardIntroducerClosesProvide takes the vine while the host is silent. The introducer may then close its Provide, so the
// host refuses the second Accept, or waits for that Provide for good. The reference keeps working through the vine.
func TestStandardIntroducerClosesProvide(t *testing.T) {
	for _, host := range []string{"refuses", "waits"} {
		t.Run(host, func(t *testing.T) {
			recipientTest(t, standard, func(alice *localCode, bob, carol *raw) {
				callVine := func(n string) {
					alice.do("c" + n + " = p.creek " + n)
					bob.want(`call 0 creek "` + n + `" on=import 2`)
					bob.ret(0, n)
					bob.want("finish 0")
					alice.must("c" + n + " returned " + n)
				}
				bob.give(0, senderHosted(0))
				bob.want("finish 0")
				alice.do("q = b.foo P")
				alice.do("p = q.cap")
				bob.want("call 0 foo")
				bob.ret(0, "", thirdParty("carol", nonceA, 2))
				bob.want("finish 0")
				time.Sleep(6 * time.Second)
				carol.wantInAnyOrder("accept 0 from=bob", "bootstrap 1", "finish 1", "finish 0")
				callVine("1")

				carol.fail(0, "canceled")
				carol.fail(1, "no bootstrap")
				time.Sleep(100 * time.Millisecond)
				carol.want("accept ")
				accept := must(carol.latest.Accept()).QuestionId()
				callVine("2")
				if host == "refuses" {
					carol.fail(accept, "no such provision")
				}
				time.Sleep(5 * time.Minute)
				callVine("3")
				carol.hangUp()
				callVine("4")
			})
		})
	}
}

// TestStandardHost lets a vat introduce two peers again and again. The host sends no Return for a
// Provide, and the vat does not wait for one. The contact has addresses, because the recipient may
// have no directory.
func TestStandardHost(t *testing.T) {
	recipientTest(t, standard, func(alice *localCode, bob, carol *raw) {
		bob.give(0, senderHosted(0))
		alice.m.set("c", alice.m.v.Bootstrap(context.Background(), plainID("carol")))
		carol.want("bootstrap 0")
		carol.give(0, senderHosted(0))
		bob.want("finish 0")
		carol.want("finish 0")
		const provide = 1 << 31 // is free again after the Finish
		for i := range 100 {
			alice.do("q = b.keep K cap=c")
			carol.want(fmt.Sprintf("provide %d on=import 0 to=bob", provide))
			bob.want(`call 0 keep "K" on=import 0 thirdPartyHosted`)
			given := must(must(must(must(bob.latest.Call()).Params()).CapTable()).At(0).ThirdPartyHosted())
			if i == 0 {
				wantAddresses(t, vatnet.ToContact(must(given.Id()).Struct()), "mem!carol")
				bob.disembargo(onImport(given.VineId()), acceptContext("m"))
				carol.want(fmt.Sprintf("disembargo on=answer %d accept embargo=", provide))
			}
			bob.release(given.VineId(), 1)
			carol.want(fmt.Sprintf("finish %d", provide))
			bob.ret(0, "")
			alice.must("q returned")
			alice.do("drop q")
		}
		if n := alice.m.v.Tables().Questions; n > 1 {
			t.Errorf("%d questions are open in the end, want at most the last", n)
		}
	})
}

func wantAddresses(t *testing.T, contact vatnet.ToContact, want ...string) {
	t.Helper()
	addresses := must(contact.Addresses())
	var got []string
	for i := range addresses.Len() {
		got = append(got, must(addresses.At(i)))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the contact has the addresses %q, want %q", got, want)
	}
}

// TestStandardRecipient lets a peer accept an object of a vat. "No Return message will be sent" for the
// Provide.
func TestStandardRecipient(t *testing.T) {
	rawTest(t, []string{"carol"}, func(st *stage) {
		bob, alice := st.dialRawWith("bob", "carol", standard).start(), st.dialRawWith("alice", "carol", standard)
		const provide = 1<<31 | 5
		bob.provide(provide, onImport(0), "alice", nonceA)
		bob.call(1, onImport(0), "creek", "first")
		alice.accept(0, "bob", nonceA, "m")
		alice.call(1, rawTarget{answer: true, id: 0, whole: true}, "creek", "second")
		alice.silence()
		bob.disembargo(rawTarget{answer: true, id: provide, whole: true}, acceptContext("m"))
		alice.wantInAnyOrder("return 0 senderHosted 0", `return 1 "second of carol"`)
		bob.finish(provide)
		if got, want := bob.hear(), []string{`return 1 "first of carol"`}; !slices.Equal(got, want) {
			t.Errorf("the introducer heard %q, want %q", got, want)
		}
		st.wantRan("carol", "creek first", "creek second")
		alice.finish(0)
		alice.finish(1)
		bob.finish(1)
	})
}
