package web_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/web"
	"github.com/vatwork/vatwork/web/internal/libraryapi"
)

// TestEmptyArray looks for a property of an empty array, when the page asks for it and when a call has returned.
func TestEmptyArray(t *testing.T) {
	x := newLibrary()
	x.opening = make(chan struct{})
	p := connect(t, serve(t, x, web.Options{}))
	p.send(`["push",[]]`, `["push",["pipeline",1,["x"]]]`, `["pull",2]`)
	if got := p.receive(); got != `["resolve",2,["undefined"]]` {
		t.Error(got)
	}
	p.send(`["push",["pipeline",0,["open"],["x"]]]`, `["push",[[["pipeline",3],["pipeline",1,["x"]]]]]`, `["pull",4]`)
	close(x.opening)
	if got := p.receive(); !strings.HasPrefix(got, `["resolve",4,[[["export",`) {
		t.Error(got)
	}
}

// TestExpansion sends values that each contain the one before it twice.
func TestExpansion(t *testing.T) {
	p := connect(t, serve(t, newLibrary(), web.Options{Limits: web.Limits{Bytes: 100_000}}))
	p.send(`["push","` + strings.Repeat("x", 100) + `"]`)
	for i := range 100 {
		p.send(fmt.Sprintf(`["push",[[["pipeline",%d],["pipeline",%[1]d]]]]`, i+1))
	}
	p.send(`["pull",101]`)
	if got := p.receive(); !strings.Contains(got, "Limits.Bytes allows 100000") {
		t.Errorf("got %.200s, want overloaded", got)
	}
}

// TestOrderInList calls an object in a list before, while and after the list arrives.
func TestOrderInList(t *testing.T) {
	for range 5 {
		x := newLibrary()
		x.opening = make(chan struct{})
		p := connect(t, serve(t, x, web.Options{}))
		p.send(`["push",["pipeline",0,["open"],["x"]]]`, `["push",["pipeline",1,["title"],[]]]`, `["push",[[["pipeline",1],["pipeline",2]]]]`)
		var want strings.Builder
		for i := range 1000 {
			if i == 500 {
				go close(x.opening)
			}
			p.send(fmt.Sprintf(`["push",["pipeline",3,["0","write"],["%d "]]]`, i))
			fmt.Fprintf(&want, "%d ", i)
		}
		p.send(`["push",["pipeline",3,["0","read"],[]]]`, `["pull",1004]`)
		if got := p.receive(); got != `["resolve",1004,"`+want.String()+`"]` {
			t.Fatalf("the calls are out of order: %s", got)
		}
	}
}

// TestLostBatch sends a batch that waits for the page, which goes away. serve fails if the handler does not return.
func TestLostBatch(t *testing.T) {
	server := serve(t, newLibrary(), web.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL+"/objects/library", strings.NewReader(`["push",["promise",-1]]`+"\n"+`["pull",1]`))
	if err != nil {
		t.Fatal(err)
	}
	if response, err := http.DefaultClient.Do(r); err == nil {
		response.Body.Close()
		t.Error("the batch has ended without its result")
	}
	server.Close() // waits for the handler
}

// An impatient library cancels its first call of a reader when hasArrived is closed.
type impatient struct {
	*library
	hasArrived chan struct{}
}

func (x impatient) Subscribe(ctx context.Context, r libraryapi.Reader) error {
	short, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		<-x.hasArrived
		cancel()
	}()
	if err := r.Tell(short, "first"); err == nil {
		return errors.New("the first call was not canceled")
	}
	return r.Tell(ctx, "second")
}

// TestCanceledCallback cancels the first call of a function, before the page has answered that it is one.
func TestCanceledCallback(t *testing.T) {
	objects, hasArrived := web.NewHandler(nodetest.New(t).Start("host"), web.Options{}), make(chan struct{})
	if err := web.Publish(objects, "library", libraryapi.NewLibrary(impatient{newLibrary(), hasArrived}), libraryapi.RegisterSchema); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(objects)
	t.Cleanup(server.Close)
	p := connect(t, server)
	p.send(`["push",["pipeline",0,["subscribe"],[["export",-1]]]]`)
	probe := `["stream",["pipeline",-1,["tell"]]]`
	first := p.receive()
	close(hasArrived)
	if second := p.receive(); first != probe || second != probe {
		t.Fatalf("got %s, %s, want %s twice", first, second, probe)
	}
	p.send(`["resolve",2,["undefined"]]`)
	if got := p.receive(); got != `["stream",["pipeline",-1,[],["second"]]]` {
		t.Errorf("got %s, want a call of the function", got)
	}
}

// TestWaiting lets expressions wait for a call that does not return, and releases them. They still count.
func TestWaiting(t *testing.T) {
	x := newLibrary()
	x.opening = make(chan struct{})
	defer close(x.opening)
	server := serve(t, x, web.Options{Limits: web.Limits{Calls: 10}})
	for name, push := range map[string]string{
		"property": `["push",["pipeline",1,["x"]]]`,
		"map":      `["push",["remap",1,[],[],[["pipeline",0]]]]`,
	} {
		t.Run(name, func(t *testing.T) {
			p := connect(t, server)
			p.send(`["push",["pipeline",0,["open"],["x"]]]`)
			for i := range 9 {
				p.send(push, fmt.Sprintf(`["release",%d,1]`, i+2))
			}
			p.send(push, `["pull",11]`)
			if got := p.receive(); !strings.Contains(got, "Limits.Calls") || !strings.Contains(got, `"code":"overloaded"`) {
				t.Errorf("one more: %s, want overloaded", got)
			}
		})
	}
}

// TestMemory fills the memory of a connection in ways that are no running calls and no results. Then the next call fails.
func TestMemory(t *testing.T) {
	large, chunk := strings.Repeat("x", 60_000), strings.Repeat("x", 80_000)
	for _, tt := range []struct {
		name     string
		messages []string
	}{
		{"waiting calls", []string{
			`["push",["pipeline",0,["open"],["x"]]]`,
			`["push",["pipeline",1,["` + large + `","y"],[]]]`,
			`["push",["pipeline",1,["` + large + `","y"],[]]]`, `["pull",3]`,
		}},
		{"streams", []string{
			`["pipe"]`, `["pipe"]`,
			`["push",["pipeline",1,["write"],[["bytes","` + chunk + `"]]]]`,
			`["push",["pipeline",2,["write"],[["bytes","` + chunk + `"]]]]`, `["pull",4]`,
		}},
		{"errors", []string{
			`["push",["pipeline",0,["fail"],["` + large + `",""]]]`, `["pull",1]`,
			`["push",["pipeline",0,["fail"],["` + large + `",""]]]`, `["pull",2]`,
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			x := newLibrary()
			x.opening = make(chan struct{})
			defer close(x.opening)
			p := connect(t, serve(t, x, web.Options{Limits: web.Limits{Bytes: 100_000}}))
			var got string
			for _, m := range tt.messages {
				p.send(m)
				if strings.HasPrefix(m, `["stream",`) || strings.HasPrefix(m, `["pull",`) {
					got = p.receive()
				}
			}
			if !strings.Contains(got, "Limits.Bytes allows 100000") {
				t.Errorf("got %.200s, want overloaded", got)
			}
		})
	}
}

// TestForgottenBytes reads a property of many results, and disposes of none. The old ones make room for the new ones.
func TestForgottenBytes(t *testing.T) {
	p := connect(t, serve(t, newLibrary(), web.Options{Limits: web.Limits{Bytes: 100_000}}))
	echo := `["push",["pipeline",0,["echo"],[{"text":"` + strings.Repeat("x", 5000) + `"}]]]`
	for i := range 100 {
		p.send(echo, fmt.Sprintf(`["stream",["pipeline",%d,["text"]]]`, 2*i+1))
		if got := p.receive(); !strings.HasPrefix(got, `["resolve",`) {
			t.Fatalf("result %d: %.200s", i, got)
		}
	}
}

// TestEndedStream closes a stream twice, and writes to it.
func TestEndedStream(t *testing.T) {
	p := connect(t, serve(t, newLibrary(), web.Options{}))
	p.send(`["pipe"]`, `["stream",["pipeline",1,["close"],[]]]`)
	if got := p.receive(); got != `["resolve",2,["undefined"]]` {
		t.Error(got)
	}
	for call, want := range map[string]string{
		`["close"],[]`:               "the stream has ended",
		`["abort"],[]`:               "the stream has ended",
		`["write"],[["bytes","AA"]]`: "the stream has ended",
		`["a","b"],[]`:               "a stream has only the methods write, close and abort",
		`[],[]`:                      "a stream has only the methods write, close and abort",
	} {
		p.send(`["stream",["pipeline",1,` + call + `]]`)
		if got := p.receive(); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", call, got, want)
		}
	}
}

// TestLongResult returns a text that is longer than the client takes. Only that call fails.
func TestLongResult(t *testing.T) {
	longtests.Extra(t)
	p := connect(t, serve(t, newLibrary(), web.Options{Limits: web.Limits{MessageBytes: 40 << 20, Bytes: 200 << 20}}))
	p.send(`["push",["pipeline",0,["open"],["`+strings.Repeat("x", 32<<20-10)+`"]]]`, `["push",["pipeline",1,["title"],[]]]`, `["pull",2]`)
	if got := p.receive(); !strings.Contains(got, "the value has more than 31 MiB of JSON") {
		t.Errorf("got %.200s, want an error", got)
	}
	p.send(`["push","`+strings.Repeat("x", 20<<20)+`"]`, `["push",[[["pipeline",3],["pipeline",3]]]]`, `["pull",4]`)
	if got := p.receive(); !strings.Contains(got, "the value has more than 31 MiB of JSON") {
		t.Errorf("a value made of others: got %.200s, want an error", got)
	}
}

// TestMapInMap applies a map() in a map() to an array of 300 numbers, which needs 90,000 expressions. A smaller one works.
func TestMapInMap(t *testing.T) {
	p := connect(t, serve(t, newLibrary(), web.Options{}))
	const square = `["push",["remap",%d,[],[["import",%[1]d]],[["remap",-1,[],[],[["pipeline",0]]]]]]`
	p.send(`["push",[[1,2]]]`, fmt.Sprintf(square, 1), `["pull",2]`)
	if got := p.receive(); got != `["resolve",2,[[[[1,2]],[[1,2]]]]]` {
		t.Errorf("two numbers: %s", got)
	}
	numbers := `[[0` + strings.Repeat(",0", 299) + `]]`
	p.send(`["push",`+numbers+`]`, fmt.Sprintf(square, 3), `["pull",4]`)
	if got := p.receive(); !strings.Contains(got, "map() is too much work") {
		t.Errorf("300 numbers: %.200s, want an error", got)
	}
	p.send(`["push",["remap",3,[],[],[[[`+numbers+`,`+numbers+`,`+numbers+`]]]]]`, `["pull",5]`)
	if got := p.receive(); !strings.Contains(got, "map() is too much work") {
		t.Errorf("a long function: %.200s, want an error", got)
	}
}
