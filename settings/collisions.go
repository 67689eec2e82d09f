package settings

import (
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// reserved lists the flags of this package's first release, which no program can have defined for itself. Any other
// flag may be older in a program than here, so the program's flag wins. Don't extend the list.
var reserved = strings.Fields(`name cluster data listen gossip join gossip-key allow open strict-modes grace metrics health
	hide-schemas hide-activity http http-token http-cert http-key http-client-ca log-format log-level config check`)

// replacedPrefix begins the name of a node's flag that the program has replaced. pflag can't remove a flag.
const replacedPrefix = "(replaced) "

// addFlags adds the node's flags to the program's. Unless a name is reserved, the program's flag of that name wins,
// whether it is defined before or after this call.
func addFlags(program, node *pflag.FlagSet) {
	replaceable := map[pflag.NormalizedName]*pflag.Flag{}
	node.VisitAll(func(f *pflag.Flag) {
		if slices.Contains(reserved, f.Name) {
			program.AddFlag(f)
		} else if program.Lookup(f.Name) == nil {
			program.AddFlag(f)
			replaceable[pflag.NormalizedName(f.Name)] = f
		}
	})

	// pflag panics if a name is defined twice. Its only hook before that is the function that normalizes the name.
	normalize := program.GetNormalizeFunc()
	program.SetNormalizeFunc(func(set *pflag.FlagSet, name string) pflag.NormalizedName {
		normal := normalize(set, name)
		if f := replaceable[normal]; f != nil && set == program && isAddingFlag() {
			delete(replaceable, normal)
			f.Name, f.Hidden = replacedPrefix+f.Name, true
			program.SetNormalizeFunc(program.GetNormalizeFunc()) // This indexes the flags by their current names.
		}
		return normal
	})
}

// isAddingFlag reports whether pflag has called a normalization function to add a flag, as opposed to looking one up.
// Only the call stack tells these apart: AddFlagSet calls the same Lookup as a program does. Adding the node's flags at parse
// time instead would hide them from Lookup, Set and FlagUsages until then. TestProgramKeepsItsFlag detects a change in pflag.
func isAddingFlag() bool {
	var callers [16]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers[:])])
	for {
		frame, _ := frames.Next()
		_, method, ok := strings.Cut(frame.Function, "(*FlagSet).") // Inlining can change the package.
		if !ok || strings.HasPrefix(method, "Add") {
			return ok
		}
	}
}
