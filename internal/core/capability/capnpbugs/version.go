package capnpbugs

import (
	"cmp"
	"runtime/debug"
	"slices"
)

// The version must be the one in go.mod. Before you change it, check each workaround against the new source.
const capnpModule, capnpVersion = "capnproto.org/go/capnp/v3", "v3.1.0-alpha.2"

// publicOnly turns the workarounds off, as another version would, unless it is empty. ./check long_public sets it with the linker.
var publicOnly string

var isOn bool

// init runs after private.go has looked for its fields.
func init() { isOn = publicOnly == "" && !isOtherVersion(debug.ReadBuildInfo()) && len(missing) == 0 }

// AreWorkedAround reports whether this is the version of go-capnp whose bugs the package works around.
func AreWorkedAround() bool { return isOn }

// isOtherVersion reports whether the program was built with another version of go-capnp, or with a replacement, which may have the same
// fields and behave differently. It returns false if the build doesn't list its modules.
func isOtherVersion(build *debug.BuildInfo, ok bool) bool {
	return ok && slices.ContainsFunc(build.Deps, func(m *debug.Module) bool {
		used := cmp.Or(m.Replace, m)
		return m.Path == capnpModule && (used.Path != capnpModule || used.Version != capnpVersion)
	})
}

// SkipIfOff skips a test that needs the workarounds, or the method names that this package knows.
func SkipIfOff(t interface{ Skip(...any) }) {
	if !isOn {
		t.Skip("package capnpbugs is off")
	}
}
