package web_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/web"
	"github.com/vatwork/vatwork/web/internal/libraryapi"
)

// TestLargeResults makes calls that are admitted before their large results arrive. Those beyond the budget fail.
func TestLargeResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := slowText{newArchive()}
		s, err := web.NewSession(t.Context(), libraryapi.NewArchive(x), web.Limits{}, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 30 {
			if err := errors.Join(s.Handle([]byte(push("text", "100000"))), s.Handle(fmt.Appendf(nil, `["pull",%d]`, i+1))); err != nil {
				t.Fatal(err)
			}
		}
		close(x.release)
		synctest.Wait()
		got := string(s.Close())
		if n := strings.Count(got, `["resolve",`); n < 5 || n > 10 || strings.Count(got, `"code":"overloaded"`) != 30-n {
			t.Errorf("%d results of 100 kB fit into 1 MiB, and the last one is %s", n, got[len(got)-600:])
		}
	})
}

type slowText struct{ *archive }

func (x slowText) Text(ctx context.Context, length uint32) (string, error) {
	<-x.release
	return x.archive.Text(ctx, length)
}

// TestLongAnswer asks for one result again and again in a batch. The answer ends at Limits.UnreadBytes.
func TestLongAnswer(t *testing.T) {
	h := publishArchive(t, libraryapi.NewArchive(newArchive()), web.Limits{UnreadBytes: 50_000})
	text := `"` + strings.Repeat("x", 10_000) + `"`
	pulled, waiting := new(script), new(script)
	for id := pulled.push("%s", text); pulled.lastID < 100; {
		pulled.add(`["pull",%d]`, pulled.push(`["pipeline",%d]`, id))
	}
	for id := waiting.pending(); len(waiting.messages) < 100; {
		waiting.add(`["stream",["pipeline",%d]]`, id)
	}
	waiting.add(`["resolve",-1,%s]`, text)
	for _, s := range []*script{pulled, waiting} {
		if got := post(h, s.messages...); len(got) > 70_000 || !strings.Contains(got, `["abort",`) {
			t.Errorf("after %s, the answer has %d bytes, want an abort near 50,000", s.messages[1], len(got))
		}
	}
}

// TestOnlyTheCallFails sends what is too long, too deep or too many. The error is short, and the next call works.
func TestOnlyTheCallFails(t *testing.T) {
	h := publishArchive(t, libraryapi.NewArchive(newArchive()), web.Limits{})
	long := strings.Repeat("x", 100_000)
	tree := func(levels int) string { return nest(levels, `{"children":[[`, "", `]]}`) }
	for _, tt := range []struct{ message, want string }{
		{push(long, ""), "has no method"},
		{push("shape", `{"`+long+`":1}`), "there is no field"},
		{`["push",["pipeline",0,["` + long + `"]]]`, "has no property"},
		{push("tree", tree(127)), `["resolve",2,` + tree(127)},
		{push("count", `"",null,[[`+nest(253, `{"inside":`, "{}", "}")+`]]`), "more than 254 levels"},
		{push("tree", tree(3000)), "more than 254 levels"},
		{`["push",` + nest(6, `{"a":`, `["pipeline",1]`, "}") + `]`, "more than 255 levels"},
		{push("count", `"",null,null,[[`+list(32_769, `["export",-1]`)+`]]`), "at most 32768 objects and functions"},
	} {
		got := post(h, `["push",`+tree(125)+`]`, tt.message, `["pull",2]`, push("text", "1"), `["pull",3]`)
		got = strings.ReplaceAll(got, `["release",-1,1]`+"\n", "")
		if !strings.Contains(got, tt.want) || !strings.Contains(got, `["resolve",3,"x"]`) || len(got) > 10_000 {
			t.Errorf("%.80s: got %d bytes: %.300s, want %.100s", tt.message, len(got), got, tt.want)
		}
	}
}

// TestSteadyWork repeats ordinary programs until they have spent many times the initial credit. They earn it back.
func TestSteadyWork(t *testing.T) {
	const values = `["import",2]`
	for name, expression := range map[string]string{
		"a result in calls":  `["pipeline",0,["count"],[["pipeline",1]]]`,
		"nested maps":        `["remap",2,[],[` + values + `],[["remap",-1,[],[],[["pipeline",0]]],["pipeline",1]]]`,
		"a result in a map":  `["remap",2,[],[["import",1]],[["remap",-1,[],[],[["pipeline",0]]],{"x":["pipeline",0],"text":["pipeline",1]}]]`,
		"calls in a map":     `["remap",2,[],[["import",0],["import",1]],[["pipeline",-1,["count"],[["pipeline",-2]]],null]]`,
		"fields in a map":    `["remap",2,[],[["import",3]],[["pipeline",-1,["name"]],["pipeline",-1,["values",0]],[[["pipeline",1],["pipeline",2]]]]]`,
		"elements of a list": `["pipeline",3,["values",19]]`,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, err := web.NewSession(t.Context(), libraryapi.NewArchive(newArchive()), web.Limits{}, 400_000)
				handle := func(format string, args ...any) {
					err = errors.Join(err, s.Handle(fmt.Appendf(nil, format, args...)))
					synctest.Wait()
				}
				handle("%s", push("text", "2000"))
				handle(`["push",[[%s]]]`, list(20, "0"))
				handle("%s", push("numbers", "20"))
				for id := 4; id < 104; id++ {
					handle(`["push",%s]`, expression)
					handle(`["pull",%d]`, id)
					handle(`["release",%d,1]`, id)
				}
				if got := string(s.Close()); err != nil || strings.Count(got, `["resolve",`) != 100 {
					t.Errorf("%v; the last answers are %s", err, got[len(got)-600:])
				}
			})
		})
	}
}
