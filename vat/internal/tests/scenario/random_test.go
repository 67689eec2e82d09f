package scenario

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

var (
	scripts   = flag.Int("scripts", 0, "how many random scripts are run; 0: 10, or 60 in long tests")
	keepFails = flag.String("keep", "", "write a random script that fails to this file")
	file      = flag.String("file", "", "the script that TestFile runs")
)

// An author writes random scripts. Vats pass promises and objects to each other, call them, and
// resolve the promises to any object or promise that they have. Some links are held meanwhile. In
// the end all promises are resolved, and all links are free. Then each call must have returned, and
// calls on one reference must have run in their order.
//
// A promise is only resolved to something that was made before it, so that no promise resolves to
// itself.
type author struct {
	rng   *rand.Rand
	lines []string
	vats  []string
	known [][]entity // for each vat, the names that others can ask it for
	holds [][]entity // for each vat, the references that it uses
	open  []entity   // promises that are not resolved
	held  map[string]bool
	calls []string
	last  int
	count map[string]int // number of calls on each reference
}

// entity is an object or a promise with a name in one vat. made grows with each new one.
type entity struct {
	name string
	made int
	vat  int
}

func writeScript(seed uint64) *script {
	a := &author{
		rng:   rand.New(rand.NewPCG(seed, 1)),
		vats:  []string{"alice", "bob", "carol", "dave"}[:2+seed%3],
		held:  map[string]bool{},
		count: map[string]int{},
	}
	a.known = make([][]entity, len(a.vats))
	a.holds = make([][]entity, len(a.vats))
	option := ""
	if seed%2 == 0 {
		option = ":" + optionProxies
	}
	a.say("vats %s%s", strings.Join(a.vats, option+" "), option)
	for i, v := range a.vats {
		for j, w := range a.vats {
			if i != j {
				a.say("do %s to_%s = bootstrap %s", v, w, w)
			}
		}
		a.create(i, "object")
		a.create(i, "promise")
	}
	a.say("settle")
	for range 60 {
		a.step()
	}
	a.finish()
	return &script{fmt.Sprintf("random %d", seed), a.lines}
}

func (a *author) say(format string, args ...any) {
	a.lines = append(a.lines, fmt.Sprintf(format, args...))
}

func (a *author) fresh(prefix string) string {
	a.last++
	return fmt.Sprintf("%s%d", prefix, a.last)
}

// create makes an object or a promise, which the vat uses, and which others can fetch.
func (a *author) create(vat int, kind string) {
	e := entity{a.fresh(kind), 0, vat}
	e.made = a.last
	a.say("do %s %s %s", a.vats[vat], kind, e.name)
	a.known[vat] = append(a.known[vat], e)
	a.holds[vat] = append(a.holds[vat], e)
	if kind == "promise" {
		a.open = append(a.open, e)
	}
}

func (a *author) step() {
	vat := a.rng.IntN(len(a.vats))
	switch a.rng.IntN(14) {
	case 0:
		a.create(vat, []string{"object", "promise"}[a.rng.IntN(2)])
	case 1, 2, 3:
		a.fetch(vat)
	case 4:
		a.bar(vat)
	case 5:
		a.resolveOne()
	case 6:
		a.say("settle")
	case 7:
		a.toggleLink()
	case 8:
		a.drop(vat)
	default:
		a.call(vat)
	}
}

// fetch gets a capability from another vat.
func (a *author) fetch(vat int) {
	from := (vat + 1 + a.rng.IntN(len(a.vats)-1)) % len(a.vats)
	e := a.known[from][a.rng.IntN(len(a.known[from]))]
	q, r := a.fresh("q"), a.fresh("r")
	a.say("do %s %s = to_%s.foo %s", a.vats[vat], q, a.vats[from], e.name)
	a.say("do %s %s = %s.cap", a.vats[vat], r, q)
	a.holds[vat] = append(a.holds[vat], entity{r, e.made, vat})
	a.calls = append(a.calls, a.vats[vat]+"."+q)
	// Other vats can fetch it from this one.
	a.known[vat] = append(a.known[vat], entity{r, e.made, vat})
}

// bar calls bar on a reference, which makes an object in the vat that hosts it.
func (a *author) bar(vat int) {
	e, ok := a.pick(vat)
	if !ok {
		return
	}
	q, r := a.fresh("q"), a.fresh("r")
	a.say("do %s %s = %s.bar made%d", a.vats[vat], q, e.name, a.last)
	a.say("do %s %s = %s.cap", a.vats[vat], r, q)
	a.holds[vat] = append(a.holds[vat], entity{r, a.last, vat})
	a.calls = append(a.calls, a.vats[vat]+"."+q)
}

func (a *author) pick(vat int) (entity, bool) {
	if len(a.holds[vat]) == 0 {
		return entity{}, false
	}
	return a.holds[vat][a.rng.IntN(len(a.holds[vat]))], true
}

func (a *author) call(vat int) {
	e, ok := a.pick(vat)
	if !ok {
		return
	}
	key := a.vats[vat] + "/" + e.name
	a.count[key]++
	q := a.fresh("q")
	a.say("do %s %s = %s.creek %s %d", a.vats[vat], q, e.name, key, a.count[key])
	a.calls = append(a.calls, a.vats[vat]+"."+q)
}

func (a *author) resolveOne() {
	if len(a.open) == 0 {
		return
	}
	i := a.rng.IntN(len(a.open))
	p := a.open[i]
	var older []entity
	for _, e := range a.holds[p.vat] {
		if e.made < p.made {
			older = append(older, e)
		}
	}
	if len(older) == 0 {
		return
	}
	a.open = append(a.open[:i], a.open[i+1:]...)
	a.say("do %s resolve %s %s", a.vats[p.vat], p.name, older[a.rng.IntN(len(older))].name)
}

func (a *author) toggleLink() {
	i := a.rng.IntN(len(a.vats))
	j := (i + 1 + a.rng.IntN(len(a.vats)-1)) % len(a.vats)
	l := a.vats[i] + ">" + a.vats[j]
	a.say("%s %s", map[bool]string{false: "hold", true: "free"}[a.held[l]], l)
	a.held[l] = !a.held[l]
}

// drop releases a reference that other vats cannot fetch.
func (a *author) drop(vat int) {
	for i, e := range a.holds[vat] {
		if e.made == a.last || a.isKnown(e) || a.rng.IntN(2) == 0 {
			continue
		}
		a.say("do %s drop %s", a.vats[vat], e.name)
		a.holds[vat] = append(a.holds[vat][:i:i], a.holds[vat][i+1:]...)
		return
	}
}

func (a *author) isKnown(e entity) bool {
	for _, k := range a.known[e.vat] {
		if k.name == e.name {
			return true
		}
	}
	return false
}

// finish resolves all open promises to the first object of their vat, frees all links, and writes
// what must hold.
func (a *author) finish() {
	for _, p := range a.open {
		a.say("do %s resolve %s %s", a.vats[p.vat], p.name, a.known[p.vat][0].name)
	}
	for _, l := range sortedKeys(a.held) {
		a.say("free %s", l)
	}
	a.say("settle")
	for _, c := range a.calls {
		a.say("must %s returned", c)
	}
	a.say("must all ordered")
	a.say("end")
}

func TestRandomScripts(t *testing.T) {
	n := *scripts
	if n == 0 {
		n = longtests.Pick(10, 60)
	}
	for i := range n {
		seed := uint64(i + 1)
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { runRandom(t, seed) }) {
			return
		}
	}
}

func runRandom(t *testing.T, seed uint64) {
	s := writeScript(seed)
	if *keepFails != "" {
		// The file is written before the run, because a deadlock ends the process.
		check(os.WriteFile(*keepFails, []byte(strings.Join(s.lines, "\n")+"\n"), 0o644))
	}
	synctest.Test(t, func(t *testing.T) {
		if _, err := newStage(t, newDice(seed)).run(s); err != nil {
			t.Errorf("%v\n%s", err, strings.Join(s.lines, "\n"))
		}
	})
}

// TestFile runs the script that -file names in several schedules. -keep writes such a file.
func TestFile(t *testing.T) {
	if *file == "" {
		t.Skip("no -file")
	}
	runSchedules(t, readScript(t, *file))
}
