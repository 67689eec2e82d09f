package version

import (
	"runtime/debug"
	"testing"
)

func TestTagOrCommit(t *testing.T) {
	vcs := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: "true"}}
	main := func(version string) debug.Module { return debug.Module{Path: modulePath, Version: version} }
	inOther := func(dep debug.Module) debug.BuildInfo {
		return debug.BuildInfo{Main: debug.Module{Path: "example.com/chat", Version: "v9.0.0"}, Deps: []*debug.Module{&dep}, Settings: vcs}
	}
	for want, info := range map[string]debug.BuildInfo{
		"v0.4.0":             {Main: debug.Module{Path: modulePath, Version: "v0.0.0-00010101000000-000000000000", Replace: &debug.Module{Version: "v0.4.0"}}},
		"v0.1.0":             {Main: main("v0.1.0")},
		"v0.2.0-rc.1+dirty":  {Main: main("v0.2.0-rc.1+dirty")},
		"abcdefabcdef":       {Main: main("v0.1.1-0.20260102030405-abcdefabcdef")},
		"0123456789ab+dirty": {Main: main("(devel)"), Settings: vcs},
		"v0.3.0":             inOther(main("v0.3.0")),
		"(devel)":            inOther(debug.Module{Path: modulePath, Version: "v0.3.0", Replace: &debug.Module{Path: "../vatwork", Version: "(devel)"}}),
	} {
		if got := of(&info); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
