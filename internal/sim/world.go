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

	"github.com/vatwork/vatwork/internal/machine"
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

	mu  sync.Mutex
	out io.Writer // of the timeline
}

// Boot starts a process on the named host. Code that gets the logger uses the process's sockets, and logs to the timeline.
func (w *World) Boot(host string) (*simnet.Process, *machine.Machine, *slog.Logger) {
	p := w.Network.Boot(host)
	m := machine.New(p)
	return p, m, m.Logger(slog.New(slog.NewTextHandler(hostLog{w, host}, &slog.HandlerOptions{
		ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
			if len(groups) == 0 && a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
				return slog.Attr{}
			}
			return a
		},
	})))
}

// Notef adds a line to the timeline.
func (w *World) Notef(format string, args ...any) {
	w.notes.Add(1)
	w.write("==", fmt.Sprintf(format, args...))
}

func (w *World) write(source, line string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fmt.Fprintf(w.out, "%9.3fs %s %s\n", time.Since(w.began).Seconds(), source, line)
}

// Mute ends the timeline.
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
	line := strings.TrimSuffix(strings.TrimPrefix(string(p), "level="), "\n")
	l.world.write(l.host+":", longID.ReplaceAllString(line, "$1"))
	return len(p), nil
}
