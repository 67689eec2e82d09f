package programs

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// dimensions lists the choices that make up a program. A value that is repeated is drawn more often.
// Any change to this file gives the seeds other programs, so that those in seeds.txt have to be found again.
var dimensions = []struct{ name, values string }{
	// The main job
	{"shape", "fan-in fan-out pairs chain self-loop rounds reminders burst requests"},
	{"lanes", "4 20 60 160 500"},
	{"steps", "1 4 12"},
	{"takes", "0s 2ms 20ms 200ms 2.5s 5s 7s"},
	{"bytes", "0 0 2000 60000"},
	{"spread", "0s 0s 5s"},
	{"go", "no no no yes"},
	{"store", "shared shared file"},
	{"timeout", "short tight tight ample"},
	{"trouble", "none hiccups refusals outage hang"},
	{"one-in", "10 100"},
	{"lasts", "5s 20s 60s"},
	// The rest of the program
	{"neighbor", "none none none fan-out failing reminders"},
	{"slow-calls", "no no yes"},
	{"middleware", "none none hooks interceptors expiring-tokens"},
	{"reports", "none none timer actor-shutdown object-shutdown"},
	{"topic", "none none calls one-way"},
	{"publisher", "actor durable"},
	{"pace", "0s 100ms 500ms"},
	// The cluster
	{"nodes", "1 1 2 2 3 4"},
	{"max-active", "0 0 0 200 1000"},
	{"event", "none join stop deployment crash"},
	{"at", "500ms 2s 6s"},
	{"gap", "2s 10s"},
}

// themes restrict a few dimensions to a situation that strains a scheduler or a stop, and that takes too many
// coincidences for pairs or chance to produce it often.
var themes = []cell{
	// A busy hub
	{"shape": "rounds", "lanes": "160", "steps": "12", "takes": "20ms", "go": "no", "trouble": "hiccups", "one-in": "100",
		"nodes": "1", "max-active": "0", "event": "none"},
	// A large backlog
	{"shape": "fan-in fan-in fan-in fan-out", "lanes": "500", "bytes": "60000", "store": "file file shared", "trouble": "hang", "nodes": "1 1 2"},
	// An outage during a deployment
	{"shape": "pairs fan-out", "lanes": "20 60", "store": "file file shared", "trouble": "outage", "lasts": "20s 60s",
		"nodes": "3 4", "event": "deployment"},
	// Little room for slow work
	{"shape": "reminders reminders pairs", "lanes": "60 60 160", "takes": "5s 7s", "trouble": "none hang", "nodes": "1 1 2", "max-active": "200"},
	// A node that joins to help
	{"shape": "self-loop self-loop pairs", "lanes": "60", "steps": "12", "takes": "5s", "spread": "5s", "trouble": "none hiccups", "event": "join"},
	// A rush
	{"shape": "burst", "lanes": "160 500", "go": "no", "trouble": "hiccups refusals refusals"},
	// A stop amid slow work
	{"shape": "pairs pairs self-loop reminders", "lanes": "20 60", "steps": "4 12", "takes": "2.5s 5s 5s", "trouble": "none",
		"slow-calls": "yes", "event": "stop deployment"},
}

// A cell has a value for each dimension that matters to its program.
type cell map[string]string

func (c cell) String() string {
	var words []string
	for _, d := range dimensions {
		if value, ok := c[d.name]; ok {
			words = append(words, d.name+"="+value)
		}
	}
	return strings.Join(words, " ")
}

// int and duration return zero for a dimension that the cell doesn't have.
func (c cell) int(name string) int {
	n, _ := strconv.Atoi(c[name])
	return n
}

func (c cell) duration(name string) time.Duration {
	d, _ := time.ParseDuration(c[name])
	return d
}

// cellOf returns a seed's program. The first seeds cover all pairs of values. Of the later ones, every other has a theme.
func cellOf(seed uint64) cell {
	if first := pairCells(); seed <= uint64(len(first)) {
		return first[seed-1]
	}
	var theme cell
	if seed%2 == 0 {
		theme = themes[seed/2%uint64(len(themes))]
	}
	return draw(rand.New(rand.NewPCG(seed, 0)), theme)
}

func draw(r *rand.Rand, theme cell) cell {
	for {
		c := cell{}
		for _, d := range dimensions {
			values := strings.Fields(cmp.Or(theme[d.name], d.values))
			c[d.name] = values[r.IntN(len(values))]
		}
		c.dropUnused()
		if c.isPossible() {
			return c
		}
	}
}

func (c cell) dropUnused() {
	j := job{Shape: c["shape"]}
	isUnused := map[string]bool{
		"steps":     j.isCalls(),
		"spread":    j.isCalls(),
		"bytes":     j.Shape == "reminders",
		"store":     !j.isMessages() || j.Shape == "self-loop",
		"timeout":   j.Shape != "burst",
		"one-in":    c["trouble"] != "hiccups",
		"lasts":     c["trouble"] != "outage" && c["trouble"] != "hang",
		"publisher": c["topic"] == "none",
		"pace":      c["topic"] == "none",
		"at":        c["event"] == "none",
		"gap":       c["event"] != "deployment",
	}
	maps.DeleteFunc(c, func(name, _ string) bool { return isUnused[name] })
}

// isPossible excludes programs that make no sense, or take too long to simulate.
func (c cell) isPossible() bool {
	j := c.mainJob()
	inARow, _ := j.queues()
	switch {
	case c["nodes"] == "1" && c["event"] != "none" && c["event"] != "join": // No host would be left.
	case j.isStepByStep() && j.Steps == 1, j.Shape == "burst" && j.Takes == 0:
	case j.items() > 2000, j.items() > 800 && j.Shape != "rounds", j.items()*j.Bytes > 30e6:
	case time.Duration(inARow)*j.Takes > time.Minute:
	default:
		return true
	}
	return false
}

// pairs returns the cell's pairs of values, as numbers below maxValues².
func (c cell) pairs() (pairs []int) {
	var values []int
	offset := 0
	for _, d := range dimensions {
		all := strings.Fields(d.values)
		if i := slices.Index(all, c[d.name]); i >= 0 {
			for _, earlier := range values {
				pairs = append(pairs, earlier*maxValues+offset+i)
			}
			values = append(values, offset+i)
		}
		offset += len(all)
	}
	return pairs
}

const maxValues = 128 // in all dimensions together

// pairCells picks from a large sample, each time the cell with the most new pairs, until no pair is left.
var pairCells = sync.OnceValue(func() (picked []cell) {
	r := rand.New(rand.NewPCG(0, 0))
	sample, newPairs := make([]cell, 4000), make([][]int, 4000)
	for i := range sample {
		sample[i] = draw(r, nil)
		newPairs[i] = sample[i].pairs()
	}
	isCovered := make([]bool, maxValues*maxValues)
	for {
		best := 0
		for i := range sample {
			newPairs[i] = slices.DeleteFunc(newPairs[i], func(pair int) bool { return isCovered[pair] })
			if len(newPairs[i]) > len(newPairs[best]) {
				best = i
			}
		}
		if len(newPairs[best]) == 0 {
			return picked
		}
		picked = append(picked, sample[best])
		for _, pair := range newPairs[best] {
			isCovered[pair] = true
		}
	}
})

func (c cell) mainJob() job {
	j := job{
		Name: "main", Shape: c["shape"], Trouble: c["trouble"], Lanes: c.int("lanes"), Steps: max(c.int("steps"), 1),
		Bytes: c.int("bytes"), OneIn: c.int("one-in"), Takes: c.duration("takes"), Spread: c.duration("spread"),
		Lasts: c.duration("lasts"), CallsGo: c["go"] == "yes", IsFromFile: c["store"] == "file",
	}
	switch j.Shape {
	case "requests":
		j.Spread, j.Timeout = 16*time.Second, 30*time.Second
	case "burst": // The timeout is relative to the wait in the queue.
		j.Spread = time.Duration(j.Lanes/2+1) * j.Takes
		percent := map[string]time.Duration{"short": 50, "tight": 120, "ample": 300}[c["timeout"]]
		j.Timeout = max(j.Spread*percent/100, 5*j.Takes)
	}
	return j
}

var neighbors = map[string]job{
	"fan-out":   {Name: "neighbor", Shape: "fan-out", Lanes: 160, Steps: 1, Takes: 200 * time.Millisecond},
	"failing":   {Name: "neighbor", Shape: "fan-in", Lanes: 40, Steps: 1, Trouble: "outage", Lasts: 5 * time.Second},
	"reminders": {Name: "neighbor", Shape: "reminders", Lanes: 40, Steps: 2, Takes: 2500 * time.Millisecond},
}

func (c cell) plan(seed uint64) plan {
	p := plan{
		Seed: seed, Jobs: []job{c.mainJob()}, Nodes: c.int("nodes"), MaxActive: c.int("max-active"),
		Event: c["event"], At: c.duration("at"), Gap: c.duration("gap"), Middleware: c["middleware"], Reports: c["reports"],
		Topic: c["topic"], Publisher: c["publisher"], Pace: c.duration("pace"),
	}
	if p.Publisher == "actor" { // As a dimension, it would give all seeds other programs.
		p.Visitor = []string{"cancels", "disconnects"}[seed/2%2]
	}
	p.Habit = habits[seed%uint64(len(habits))] // The same holds for this.
	if j, ok := neighbors[c["neighbor"]]; ok {
		p.Jobs = append(p.Jobs, j)
	}
	// Bystanders are small healthy jobs, one for each way to reach an object.
	for _, j := range []job{
		{Name: "bystander-messages", Shape: "pairs"},
		{Name: "bystander-file", Shape: "pairs", IsFromFile: true},
		{Name: "bystander-reminders", Shape: "reminders"},
		{Name: "bystander-calls", Shape: "requests", Timeout: 30 * time.Second},
	} {
		j.Lanes, j.Steps, j.Spread = 8, 1, 12*time.Second
		if j.isCalls() && c["slow-calls"] == "yes" {
			j.Takes = 6 * time.Second
		}
		p.Jobs = append(p.Jobs, j)
	}
	_, p.Luck, p.Patience = p.ideal()
	return p
}
