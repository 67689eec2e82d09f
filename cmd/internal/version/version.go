package version

import (
	"cmp"
	"runtime/debug"
	"strings"

	"golang.org/x/mod/module"
)

const modulePath = "github.com/vatwork/vatwork"

// String returns the tag, or else the commit, followed by the version of Go. The go command records both in the program.
func String() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	return of(info) + " (" + info.GoVersion + ")"
}

func of(info *debug.BuildInfo) string {
	m := cmp.Or(info.Main.Replace, &info.Main)
	for _, dep := range info.Deps { // In another program, the main module and its commit are not Vatwork's.
		if dep.Path == modulePath {
			m = cmp.Or(dep.Replace, dep)
		}
	}
	version, isModified := strings.CutSuffix(m.Version, "+dirty")
	if commit, err := module.PseudoVersionRev(version); err == nil && module.IsPseudoVersion(version) {
		version = commit
	} else if (version == "" || version == "(devel)") && m == &info.Main {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				version = s.Value[:min(len(s.Value), 12)]
			}
			isModified = isModified || s.Key == "vcs.modified" && s.Value == "true"
		}
	}
	if isModified {
		version += "+dirty"
	}
	return cmp.Or(version, "(devel)")
}
