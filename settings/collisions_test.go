package settings

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/vatwork/vatwork"
)

// A program keeps its own flag when the node gets a flag of the same name, however the program defines it.
func TestProgramKeepsItsFlag(t *testing.T) {
	var names []string
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	Define(all, vatwork.Config{})
	all.VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(reserved, f.Name) {
			names = append(names, f.Name)
		}
	})
	if !slices.Contains(names, "two-party") || !slices.Contains(names, "proxy-calls") {
		t.Fatalf("the replaceable flags are %q", names)
	}
	for _, name := range names {
		for _, how := range []string{"before", "after", "pflag set", "flag set"} {
			t.Run(name+"/"+how, func(t *testing.T) {
				var value string
				flags := pflag.NewFlagSet("shop", pflag.ContinueOnError)
				if how == "before" {
					flags.StringVar(&value, name, "", "")
				}
				s := Define(flags, vatwork.Config{Name: "n", Data: "d"})
				switch how {
				case "after":
					flags.StringVar(&value, name, "", "")
				case "pflag set":
					own := pflag.NewFlagSet("", pflag.ContinueOnError)
					own.StringVar(&value, name, "", "")
					flags.AddFlagSet(own)
				case "flag set":
					own := flag.NewFlagSet("", flag.ContinueOnError)
					own.StringVar(&value, name, "", "")
					flags.AddGoFlagSet(own)
				}
				if err := flags.Parse([]string{"--" + name, "mine"}); err != nil {
					t.Fatal(err)
				}
				if _, err := s.load([]string{Variable(name) + "=other"}); err != nil || value != "mine" {
					t.Errorf("the program's flag is %q, and Load returned %v", value, err)
				}
				if usage := flags.FlagUsages(); strings.Contains(usage, replacedPrefix) {
					t.Errorf("the usage lists the node's flag:\n%s", usage)
				}
			})
		}
	}
}

// Looking up, setting or renaming a node's flag doesn't replace it.
func TestNodeKeepsItsFlag(t *testing.T) {
	flags := pflag.NewFlagSet("shop", pflag.ContinueOnError)
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(strings.ReplaceAll(name, "_", "-"))
	})
	s := Define(flags, vatwork.Config{Name: "n", Data: "d"})
	flags.String("two-party-mode", "", "")
	if flags.Lookup("two-party") == nil || flags.Set("max-sessions", "77") != nil || flags.Parse([]string{"--two_party", ":1=a"}) != nil {
		t.Fatal("a flag is missing")
	}
	if c, err := s.load(nil); err != nil || !slices.Equal(c.TwoParty, []string{":1=a"}) || c.Limits.Sessions != 77 {
		t.Errorf("got the listeners %q, %d sessions and %v", c.TwoParty, c.Limits.Sessions, err)
	}
}
