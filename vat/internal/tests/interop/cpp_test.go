package interop

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// cppCases are the cases that the C++ program can run: see cpp/driver.h.
var cppCases = []string{
	"echo", "order", "exceptions", "unimplemented", "pipelining", "promise of the peer's", "promise that breaks",
	"embargo of a promise", "embargo of results", "cancellation", "streaming", "call back",
	"own capability comes back", "tail call", "the same twice",
}

// The C++ library calls a vat.
func TestCppCalls(t *testing.T) {
	program(t)
	for _, name := range cppCases {
		t.Run(name, func(t *testing.T) {
			if name == "streaming" { // It expects an error before the results of a later call. Without the workarounds, each call returns by itself.
				capnpbugs.SkipIfOff(t)
			}
			v, _ := newVat(t, "vat", nil)
			l := listen(t)
			serve(t, v, l)
			start(t, "call", l.Addr().String(), name).wait()
		})
	}
}

// A vat calls the C++ library.
func TestCallCpp(t *testing.T) {
	program(t)
	for _, c := range slices.Concat(cases, notByGo, notOnGo) {
		t.Run(c.name, func(t *testing.T) {
			addr := start(t, "serve", "127.0.0.1:0").address()
			v, _ := newVat(t, "vat", nil)
			p, err := v.DialTwoParty(t.Context(), "tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(p.Release)
			c.run(t, testapi.Probe(p))
		})
	}
}

// The C++ library answers with a tail call to an object of the caller's: the results stay with the
// caller.
func TestCppTailCallStaysHere(t *testing.T) {
	program(t)
	v, o := newVat(t, "vat", nil)
	c, err := v.DialTwoParty(t.Context(), "tcp", start(t, "serve", "127.0.0.1:0").address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Release)
	caseForward(t, testapi.Probe(c))
	for _, want := range []string{`"resultsTo":"yourself"`, `"which":"takeFromOtherQuestion"`, `"which":"resultsSentElsewhere"`} {
		if !strings.Contains(o.said.String(), want) {
			t.Errorf("no message with %s in %s", want, o.said)
		}
	}
}

func TestCppOverUnixSocket(t *testing.T) {
	program(t)
	path := filepath.Join(fixture.ShortDir(t), "socket")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	v, _ := newVat(t, "vat", nil)
	serve(t, v, l)
	start(t, "call", "unix:"+path, "echo").wait()
}

// A vat closes while a call of the C++ program waits for its results.
func TestCppSeesDisconnect(t *testing.T) {
	program(t)
	v, _ := newVat(t, "vat", func(c *vat.Config) {})
	l := listen(t)
	serve(t, v, l)
	p := start(t, "call", l.Addr().String(), "disconnect")
	p.wantLines("hanging")
	if err := kernel.Of(v).Abort(); err != nil {
		t.Fatal(err)
	}
	p.wait()
}

// A C++ program is killed while a call to it waits for its results. The session with another one
// goes on.
func TestCppIsKilled(t *testing.T) {
	program(t)
	v, _ := newVat(t, "vat", nil)
	dialed := func(p *process) testapi.Probe {
		c, err := v.DialTwoParty(t.Context(), "tcp", p.address())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Release)
		return testapi.Probe(c)
	}
	one, two := start(t, "serve", "127.0.0.1:0"), start(t, "serve", "127.0.0.1:0")
	dies, stays := dialed(one), dialed(two)
	o, to := local(t)
	ans, release := dies.Hang(t.Context(), giving[testapi.Reference](to))
	defer release()
	awaitNotes(t, o, 1)
	one.kill()
	_, err := ans.Struct()
	wantError(t, err, exc.Disconnected, "")
	wantError(t, note(t.Context(), dies, 1), exc.Disconnected, "")
	if err := note(t.Context(), stays, 1); err != nil {
		t.Fatal(err)
	}
}
