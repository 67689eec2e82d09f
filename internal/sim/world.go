package sim

import (
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/sim/simnet"
)

// TestHost runs all code that uses sockets, but has no logger from Boot.
const TestHost = "test"

// A World is one run of a simulation.
type World struct {
	Seed    uint64
	Network *simnet.Network
	began   time.Time
	notes   atomic.Uint64 // calls of Notef

	addresses sync.Map // of plain vats, by ID

	mu       sync.Mutex
	out      io.Writer       // of the timeline
	selected *regexp.Regexp  // see Select; nil selects all lines
	troubles map[string]bool // the kinds that were shown since the last fault; nil unless the timeline is brief
	omitted  int
}

// Boot starts a process on the named host. Code that gets the logger uses the process's sockets, and logs to the timeline.
func (w *World) Boot(host string) (*simnet.Process, *machine.Machine, *slog.Logger) {
	p := w.Network.Boot(host)
	m := machine.New(p)
	text := slog.NewTextHandler(hostLog{w, host}, &slog.HandlerOptions{
		ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
			if len(groups) == 0 && a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
				return slog.Attr{}
			}
			return a
		},
	})
	return p, m, m.Logger(slog.New(briefHandler{text, w}))
}

// Notef adds a line to the timeline.
func (w *World) Notef(format string, args ...any) {
	w.notes.Add(1)
	w.mu.Lock()
	clear(w.troubles)
	w.mu.Unlock()
	w.write("==", fmt.Sprintf(format, args...))
}

// Logf adds a line of a host to the timeline, unless Select has excluded it.
func (w *World) Logf(host, format string, args ...any) {
	if line := fmt.Sprintf(format, args...); w.IsSelected(line) {
		w.LogAlways(host, line)
	}
}

// LogAlways adds a line of a host to the timeline, whatever is selected.
func (w *World) LogAlways(host, line string) { w.write(host+":", longID.ReplaceAllString(line, "$1")) }

// Select restricts the hosts' lines to those that mention a name, such as "room/7", but not "room/70".
func (w *World) Select(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.selected = regexp.MustCompile(`(^|[^\pL\pN_-])` + regexp.QuoteMeta(name) + `($|[^\pL\pN_-])`)
}

// IsSelected reports whether a text mentions the name from Select, or there is none.
func (w *World) IsSelected(text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.selected == nil || w.selected.MatchString(text)
}

func (w *World) write(source, line string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fmt.Fprintf(w.out, "%9.3fs %s %s\n", time.Since(w.began).Seconds(), source, line)
}

// Mute discards all further lines.
func (w *World) Mute() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.out = io.Discard
}

// longID matches a vat ID, and its short form.
var longID = regexp.MustCompile(`ed25519:([0-9a-f]{8})[0-9a-f]{56}`)

type hostLog struct {
	world *World
	host  string
}

func (l hostLog) Write(p []byte) (int, error) {
	l.world.Logf(l.host, "%s", strings.TrimSuffix(strings.TrimPrefix(string(p), "level="), "\n"))
	return len(p), nil
}
