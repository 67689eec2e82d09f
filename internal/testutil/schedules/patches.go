package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

//go:embed runtime.go.txt
var scheduler string

// errUnsupported means that the installed Go can't be patched.
var errUnsupported = errors.New("seeded schedules don't support this Go installation")

// A patch replaces the matches of a regular expression in a file of GOROOT/src.
type patch struct {
	file, find, replace string
	count               int // of matches, or oneOrMore
}

const oneOrMore = -1

const declarePoint = "\n\n//go:linkname simPoint runtime.simPoint\nfunc simPoint()\n"

// patches are written for Go 1.27. They add no lines inside a file, so stack traces match the installed source.
var patches = []patch{
	// State, and one processor.
	{"runtime/runtime2.go", `(?m)\tbubble +\*synctestBubble$`, "$0; sim simG", 1},
	{"runtime/proc.go", `\trandinit\(\)`, "simInit(); $0", 1},
	{"runtime/proc.go", `\tif procresize\(procs\) != nil`, "if sim.on { procs, sched.customGOMAXPROCS, debug.gcstoptheworld = 1, true, 2 }; $0", 1},
	{"runtime/proc.go", `func ([Uu]nl|[Ll])ockOSThread\(.*\{`, "$0 if sim.on && getg().goid == 1 { return }", 4}, // Threads would start in a race, and move objects.
	{"runtime/debug.go", `\tif n <= 0 \{`, "\tif n <= 0 || sim.on {", 1},
	{"runtime/proc.go", `\tnewg\.trackingSeq = `, "simNew(newg, callergp); $0", 1},
	{"runtime/proc.go", `func os_beforeExit\(.*\{`, "$0 simExit()", 1},

	// The choice of the next goroutine.
	{"runtime/proc.go", `\t// local runq\n`, "if sim.on { if gp := simPick(pp); gp != nil { return gp, false, false } } $0", 1},
	{"runtime/proc.go", `if pp\.schedtick%61 == 0`, "$0 && !sim.on", 1},
	{"runtime/proc.go", `func runqempty\(.*\{`, "$0 if simHasWork() { return false }", 1},

	// The places where a goroutine can be delayed.
	{"runtime/chan.go", `func (chansend|chanrecv|closechan)\(.*\{`, "$0 simPoint()", 3},
	{"runtime/select.go", `func selectgo\(.*\{`, "$0 simPoint()", 1},
	{"runtime/proc.go", `(?s)func newproc\(.*?\n\t\}\)`, "$0; simPoint()", 1},
	{"internal/sync/mutex.go", `func \(m \*Mutex\) (Try)?Lock\(.*\{`, "$0 simPoint()", 2},
	{"internal/sync/mutex.go", `m\.unlockSlow\(new\)\n\t\}`, "$0; simPoint()", 1},
	{"internal/sync/mutex.go", `\z`, declarePoint, 1},
	{"sync/atomic/type.go", `(?m)^func \(x \*.*?\{`, "$0 simPoint();", oneOrMore},
	{"sync/atomic/type.go", `\z`, declarePoint, 1},

	// Randomness. The cache of type switches allocates at random, which would move later objects.
	{"runtime/rand.go", `\tglobalRand\.state\.Init\(\*seed\)`, "if sim.on { clear(seed[:]); byteorder.LEPutUint64(seed[:], sim.seed) }; $0", 1},
	{"runtime/rand.go", `func rand\(\) uint64 \{`, "$0 if s := simStreams(getg()); s != nil { return simNext(&s.data) }", 1},
	{"runtime/select.go", `cheaprandn\(`, "randn(", 1},
	{"runtime/time.go", `cheaprand\(\)`, "rand32()", 1},
	{"runtime/iface.go", `cheaprand\(\)&1023 != 0`, "sim.on && rand32()&1023 != 0 || !sim.on && $0", 2},
	{"runtime/iface.go", `cheaprand\(\)&uint32`, "rand32()&uint32", 2},
	{"crypto/internal/sysrand/rand.go", `func Read\(.*\{`, "$0 if simFill(b) { return }", 1},
	{"crypto/internal/sysrand/rand.go", `\z`, "\n//go:linkname simFill runtime.simFill\n//go:noescape\nfunc simFill([]byte) bool\n", 1},

	// Real time: sysmon, timers, starving mutexes, the pacer, the scavenger and the block profile. And the length of the
	// environment must not move objects.
	{"runtime/proc.go", `\t\tpd := &pp\.sysmontick\n`, "if !simMayRetake(pp) { continue }; $0", 1},
	{"runtime/proc.go", `now, pollUntil, _ := (pp\.timers\.check\(0, nil\))`, "var now, pollUntil int64; if !simHoldsTimers(pp) { now, pollUntil, _ = $1 }", 1},
	{"runtime/time.go", `func \(t \*timer\) maybeRunChan\(.*\{`, "$0 if !t.isFake && !simIsRealTime() { return }", 1},
	{"runtime/sema.go", `func internal_sync_nanotime\(.*\{`, "$0 if sim.on { return int64(sim.clock+1) * 100 }", 1},
	{"runtime/mgc.go", `\tswitch t\.kind \{`, "if sim.on && t.kind != gcTriggerCycle { return t.kind == gcTriggerHeap && simWantsGC() }; $0", 1},
	{"runtime/mgcscavenge.go", `func \(s \*scavengerState\) wake\(.*\{`, "$0 if sim.on { return }", 1},
	{"runtime/mprof.go", `func blockevent\(.*\{`, "$0 if sim.on { cycles = 1 }", 1},
	{"runtime/runtime1.go", `envs\[i\] = gostring\(`, "envs[i] = gostringnocopy(", 1},

	// Bubbles: count them, and let neither Wait nor their end overtake a stalled goroutine.
	{"runtime/synctest.go", `type synctestBubble struct \{`, "$0 stalled int", 1},
	{"runtime/synctest.go", `\tconst synctestBaseTime`, "if sim.on { simBeginBubble(); defer simEndBubble() }; $0", 1},
	{"runtime/synctest.go", `if gp := bubble\.waiter; gp != nil|if bubble\.done\b`, "$0 && bubble.stalled == 0", 3},
}

// goSource returns the directory with the source of the standard library.
func goSource() (string, error) {
	out, err := exec.Command("go", "env", "-json", "GOROOT", "GOMODCACHE", "GOOS", "GOARCH").Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	var env struct{ GOROOT, GOMODCACHE, GOOS, GOARCH string }
	if err := json.Unmarshal(out, &env); err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	if env.GOOS != "linux" || env.GOARCH != "amd64" {
		return "", fmt.Errorf("%w: they need linux/amd64", errUnsupported)
	}
	if env.GOMODCACHE != "" && strings.HasPrefix(env.GOROOT, env.GOMODCACHE+"/") {
		return "", fmt.Errorf("%w: -overlay can't replace files of a toolchain in the module cache, so install Go elsewhere", errUnsupported)
	}
	return filepath.Join(env.GOROOT, "src"), nil
}

// applyPatches returns the new texts of the files in src, by their paths.
func applyPatches(src string, patches []patch) (map[string]string, error) {
	files := map[string]string{filepath.Join(src, "runtime/sim.go"): scheduler}
	for _, p := range patches {
		path := filepath.Join(src, p.file)
		if files[path] == "" {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, fmt.Errorf("%w: %v", errUnsupported, err)
			}
			files[path] = string(text)
		}
		find := regexp.MustCompile(p.find)
		if n := len(find.FindAllString(files[path], -1)); n == 0 || n != p.count && p.count != oneOrMore {
			return nil, fmt.Errorf("%w: %#q has %d matches in %s. Use Go 1.27, or update patches.go", errUnsupported, p.find, n, path)
		}
		files[path] = find.ReplaceAllString(files[path], p.replace)
	}
	return files, nil
}

// build compiles the tests of a package with the patches. The overlay exists only meanwhile: it makes crypto/rand
// predictable, so nothing but a test may be built with it.
func build(pkg, binary string) error {
	src, err := goSource()
	if err != nil {
		return err
	}
	files, err := applyPatches(src, patches)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "overlay")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	replace := map[string]string{}
	for path, text := range files {
		replace[path] = filepath.Join(dir, strings.ReplaceAll(strings.TrimPrefix(path, src+"/"), "/", "_"))
		if err := os.WriteFile(replace[path], []byte(text), 0o600); err != nil {
			return err
		}
	}
	overlay := filepath.Join(dir, "overlay.json")
	text, _ := json.Marshal(struct{ Replace map[string]string }{replace}) // Strings always encode.
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		return err
	}
	cmd := exec.Command("go", "test", "-c", "-trimpath", "-vet=off", "-overlay", overlay, "-o", binary, pkg)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0") // Its threads would start in a race.
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building the tests of %s: %w\n%s", pkg, err, out)
	}
	if _, err := os.Stat(binary); err != nil {
		return fmt.Errorf("%s has no tests", pkg)
	}
	return nil
}
