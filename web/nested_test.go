package web_test

import (
	"strings"
	"testing"

	"github.com/vatwork/vatwork/web"
)

// The protocol allows a call wherever a value can stand. capnweb itself pushes each call separately.
func TestNestedCalls(t *testing.T) {
	server := serve(t, newLibrary(), web.Options{})
	add := func(a, b string) string { return `["pipeline",0,["add"],[` + a + `,` + b + `]]` }
	open := `["pipeline",0,["open"],["x"]]`
	deep := "0"
	for range 100 {
		deep = add(deep, "1")
	}
	for _, tt := range []struct{ name, push, want string }{
		{"arguments", add(add("1", "2"), add("3", add("4", "5"))), `["resolve",2,15]`},
		{"value", `{"a":[[` + add("1", "2") + `]],"b":["import",0,["add"],[3,4]]}`, `["resolve",2,{"a":[[3]],"b":7}]`},
		{"objects", `["pipeline",0,["compare"],[` + open + `,` + open + `]]`, `["resolve",2,false]`},
		{"map", `{"titles":["remap",1,[],[],[["pipeline",0,["title"],[]]]]}`, `{"titles":[["one","two","three"]]}`},
		{"within a map", `["remap",1,[],[["import",0]],[["pipeline",-1,["add"],[["pipeline",-1,["add"],[1,1]],1]]]]`, `[[3,3,3]]`},
		{"failure", add(`["pipeline",0,["fail"],["out of paper",""]]`, "1"), "out of paper"},
		{"deep", deep, `["resolve",2,100]`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := connect(t, server)
			p.send(`["push",["pipeline",0,["all"],[]]]`, `["push",`+tt.push+`]`, `["pull",2]`)
			if got := p.receive(); !strings.Contains(got, tt.want) {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}
