package capnpbugs

import (
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
)

// needsFields skips a test if publicOnly has turned the package off. With another version of go-capnp the test fails, so that somebody checks
// whether the bugs are fixed there.
func needsFields(t *testing.T) {
	switch {
	case isOn:
	case publicOnly == "":
		t.Fatalf("this version of go-capnp lacks the fields %v: are its bugs fixed?", missing)
	default:
		t.Skip("the private fields of go-capnp are not used")
	}
}

// TestVersion reads go.mod, because a test binary does not list its modules.
func TestVersion(t *testing.T) {
	if mod, err := os.ReadFile("../../../../go.mod"); !strings.Contains(string(mod), capnpModule+" "+capnpVersion) {
		t.Errorf("go.mod does not require go-capnp %s: check each workaround against the new version. Error: %v", capnpVersion, err)
	}
	for _, tt := range []struct {
		dep  debug.Module
		want bool
	}{
		{debug.Module{Path: capnpModule, Version: capnpVersion}, false},
		{debug.Module{Path: "example.com/other", Version: "v1.0.0"}, false},
		{debug.Module{Path: capnpModule, Version: "v3.1.0"}, true},
		{debug.Module{Path: capnpModule, Version: capnpVersion, Replace: &debug.Module{Path: "example.com/fork", Version: capnpVersion}}, true},
		{debug.Module{Path: capnpModule, Version: "v3.1.0", Replace: &debug.Module{Path: capnpModule, Version: capnpVersion}}, false},
	} {
		if got := isOtherVersion(&debug.BuildInfo{Deps: []*debug.Module{&tt.dep}}, true); got != tt.want {
			t.Errorf("isOtherVersion(%+v) = %v, want %v", tt.dep, got, tt.want)
		}
	}
}

// TestMissingFields looks for fields as if go-capnp had changed them.
func TestMissingFields(t *testing.T) {
	defer func(before []string) { missing = before }(missing)
	missing = nil
	find[capnp.Send, capnp.Method]("Method")
	find[capnp.Send, any]("renamed")
	find[capnp.Send, any]("PlaceArgs.inside")
	find[capnp.Send, string]("ArgsSize")
	if want := []string{"renamed", "PlaceArgs.inside", "ArgsSize"}; !slices.Equal(missing, want) {
		t.Errorf("the fields %v are missing, want %v", missing, want)
	}
}
