package settings

import (
	"flag"
	"io"
	"slices"
	"testing"

	"github.com/vatwork/vatwork"
)

func TestTwoPartyLists(t *testing.T) {
	args := []string{"--name", "n", "--data", "d"}
	for text, want := range map[string][]string{
		"":                                  {},
		"127.0.0.1:1=a,127.0.0.1:2=b":       {"127.0.0.1:1=a", "127.0.0.1:2=b"},
		" :1=a, unix:s=b,\n[::1]:2=c,\n":    {":1=a", "unix:s=b", "[::1]:2=c"},
		":1=room/a,b=c,tcp:localhost:2=d":   {":1=room/a,b=c", "tcp:localhost:2=d"},
		"127.0.0.1:1=a,127.0.0.1:2":         nil, // refused
		"127.0.0.1:1=a,2=b":                 nil,
		"127.0.0.1:1=a,127.0.0.1:1=b":       nil,
		"127.0.0.1:1=vatwork:without/saved": nil,
	} {
		for source, load := range map[string]func() (vatwork.Config, error){
			"variable": func() (vatwork.Config, error) { return load(t, args, map[string]string{"VATNODE_TWO_PARTY": text}, "") },
			"flag": func() (vatwork.Config, error) {
				return load(t, append([]string{"--two-party", text}, args...), nil, "")
			},
		} {
			if c, err := load(); !slices.Equal(c.TwoParty, want) || (err != nil) != (want == nil) {
				t.Errorf("%s %q: got %q, %v, want %q", source, text, c.TwoParty, err, want)
			}
		}
	}
	if c, err := load(t, args, nil, `two-party = [":1=a,:2=b"]`); len(c.TwoParty) != 1 {
		t.Errorf("an element of a list in the file became %q, %v", c.TwoParty, err)
	}
}

// A flag replaces the program's default listeners, unless it is the program's own.
func TestTwoPartyOfProgram(t *testing.T) {
	defaults, args := vatwork.Config{Name: "n", Data: "d", TwoParty: []string{":1=a"}}, []string{"chat", "--two-party", ":2=b"}
	own := flag.NewFlagSet("chat", flag.ContinueOnError)
	if c, _ := parse(args, own, defaults, io.Discard, io.Discard); !slices.Equal(c.TwoParty, args[2:]) {
		t.Errorf("the listeners are %q, want that of the flag", c.TwoParty)
	}
	value := own.String("two-party", "", "")
	if c, _ := parse(args, own, defaults, io.Discard, io.Discard); !slices.Equal(c.TwoParty, defaults.TwoParty) || *value != args[2] {
		t.Errorf("the listeners are %q, and the program's flag is %q", c.TwoParty, *value)
	}
}
