//go:build unix

package stored

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/sim/simnet"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/archive"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/postgres"
	"github.com/vatwork/vatwork/tests/stored/noteapi"
	"github.com/vatwork/vatwork/vat"
)

// This file is today's version of the program in testdata/writer.

var (
	notes   = declare("note")
	byTag   = saved.IndexOf(notes, "tag", 1, tags)
	history = saved.CollectionOf(notes, "history", func(l noteapi.Line) saved.IndexKey { return keyOf(l.Text, l.Number) })
)

func declare(kind string) *saved.DurableKind[noteapi.Note, noteapi.State] {
	return saved.Declare[noteapi.Note, noteapi.State](kind)
}

func keyOf(text string, n int64) saved.IndexKey {
	return saved.IndexKey{text, n, n%2 == 0, time.Unix(n, 0)}
}

func tags(s noteapi.State) (keys []saved.IndexKey) {
	for _, line := range s.Lines {
		if strings.HasPrefix(line, "#") {
			keys = append(keys, keyOf(line, int64(len(line))))
		}
	}
	return keys
}

// A note stores a line for everything that happens to it.
type note struct {
	noteapi.State
	program *program
}

func (n *note) Read(context.Context) ([]string, error) { return n.Lines, nil }

func (n *note) Add(ctx context.Context, line string) (uint32, error) {
	n.Lines = append(n.Lines, line)
	if saved.Key(ctx) == "" {
		return uint32(len(n.Lines)), saved.SetRecipe(ctx, n.State)
	}
	return uint32(len(n.Lines)), saved.Write(ctx, saved.Recipe(n.State))
}

func (n *note) Receive(ctx context.Context, line string) error {
	_, err := n.Add(ctx, line+", "+vat.Metadata(ctx)["token"]+" token")
	return err
}

func (n *note) Wake(ctx context.Context) error { return n.OnReminder(ctx, "wake") }

// OnReminder notes whether the reminder is due at the alarm, or since the time for which the writer set those that fail.
func (n *note) OnReminder(ctx context.Context, name string) error {
	due := "retry"
	switch saved.Due(ctx).Sub(n.program.alarm) {
	case 0, time.Second:
		due = "alarm"
	case -2 * time.Hour:
		due = "first attempt"
	}
	if time.Now().Before(saved.Due(ctx)) {
		due = "too early"
	}
	_, err := n.Add(ctx, name+": "+due)
	return err
}

func (n *note) Run(ctx context.Context, script string) (string, error) {
	switch script {
	case "":
		return "", n.program.script(ctx)
	case "forward":
		return n.program.at("note", "keyed").Run(vat.Tail(ctx), "answer")
	case "grant name":
		return "new " + saved.GrantName(ctx), nil
	}
	return "new answer", nil
}

// A program runs nodes on a sample, all on one simulated machine.
type program struct {
	*testing.T
	*sample
	place
	ctx    context.Context
	log    fixture.Log
	logger *slog.Logger
	shared *postgres.Database // nil for files

	node   *vatwork.Node
	store  *saved.Store
	script func(context.Context) error // see inside

	mu      sync.Mutex
	removed []string // the lines of objects that OnRemove has got
}

// lead is how long before the alarm a test begins. It is more than the time between two sweeps.
const lead = 90 * time.Second

// run calls f in virtual time. Package nodetest can't skip the years until the fixture's date.
func (s *sample) run(t *testing.T, at place, f func(*program)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(s.alarm) - lead)
		ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
		p := &program{T: t, sample: s, place: at, ctx: ctx}
		p.logger = machine.New(simnet.New(1).Boot("host")).Logger(slog.New(slog.NewTextHandler(&p.log, nil)))
		end := machine.SetDefault(p.logger)
		t.Cleanup(func() {
			cancel()
			time.Sleep(5 * time.Minute) // memberlist doesn't wait for its goroutines.
			end()
			if t.Failed() {
				t.Log(p.log.String())
			}
		})
		if at.database != "" {
			pool := fixture.Must(sql.Open("postgres", at.database))
			pool.SetMaxIdleConns(17)
			t.Cleanup(func() { pool.Close() })
			p.shared = postgres.New(pool, postgres.Options{Takeover: takeover, AllowFsyncOff: true})
		}
		f(p)
	})
}

// takeover is long, because each renewal of a lease takes real time.
const takeover = 20 * time.Second

func (p *program) check(err error) {
	p.Helper()
	fixture.Check(p.T, err)
}

// startNode starts a node at the addresses that the writer's node with that name had, if there was one.
func (p *program) startNode(name, data string, join ...string) *vatwork.Node {
	p.Helper()
	addToken := func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) {
		return vat.WithMetadata(ctx, "token", "new"), nil
	}
	node, err := vatwork.Start(p.ctx, vatwork.Config{
		Name: name, Data: data, Listen: p.kept[name+" address"], Gossip: p.kept[name+" gossip"], Join: join,
		GossipKey: p.path("gossip.key"), Logger: p.logger, CallHooks: []vat.CallHook{addToken},
	})
	p.check(err)
	p.Cleanup(func() { _ = node.Close() })
	return node
}

// start starts the program's node, with its durable objects and saved references.
func (p *program) start() {
	p.Helper()
	p.node = p.startNode("node", p.data)
	p.check(p.serve(saved.ServeOptions{}))
	p.check(p.openStore())
}

func (p *program) stop() {
	p.Helper()
	p.check(errors.Join(p.node.Close(), p.store.Close()))
}

func (p *program) open(_ context.Context, s noteapi.State) (noteapi.NoteServer, error) {
	return &note{s, p}, nil
}

func (p *program) implement(kind string) saved.AnyKind {
	return saved.Implement(declare(kind), noteapi.NoteMethods, p.open)
}

func (p *program) serve(o saved.ServeOptions) error {
	if p.shared != nil {
		o.Shared = p.shared
	}
	_, err := saved.Serve(p.ctx, p.node, o, saved.Implement(notes, noteapi.NoteMethods, p.open), p.implement("feed"), p.implement("trimmed"))
	return err
}

func (p *program) openStore() error {
	kind := saved.KindOf("saved-note", noteapi.NoteMethods, p.open)
	kind.OnRemove(func(_ context.Context, o saved.Object[*noteapi.State]) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.removed = append(p.removed, o.Recipe.Lines...)
		return nil
	})
	var o saved.Options
	if p.shared != nil {
		o.Shared = p.shared
	}
	store, err := saved.Open(p.ctx, p.node, o, kind)
	if err == nil {
		p.store = store
		p.Cleanup(func() { _ = store.Close() })
	}
	return err
}

// withArchive calls f with the data of the stopped program.
func (p *program) withArchive(f func(database.Archive) error) {
	p.Helper()
	if p.shared != nil {
		p.check(f(p.shared))
		return
	}
	folder, err := archive.OpenFolder(p.data)
	p.check(err)
	p.check(errors.Join(f(folder), folder.Close()))
}

func (p *program) export() []byte {
	p.Helper()
	var file bytes.Buffer
	p.withArchive(func(from database.Archive) error {
		summary, err := archive.Export(p.ctx, from, &file, nil)
		p.want(summary.Damaged, 0)
		return err
	})
	return file.Bytes()
}

func (p *program) importFile(file []byte) {
	p.Helper()
	p.withArchive(func(to database.Archive) error {
		_, err := archive.Import(p.ctx, to, bytes.NewReader(file), archive.Options{})
		return err
	})
}

func (p *program) at(kind, key string) noteapi.Note { return declare(kind).At(p.node, key) }

// inside runs f as a method of an object.
func (p *program) inside(n noteapi.Note, f func(context.Context) error) {
	p.Helper()
	p.script = f
	_, err := n.Run(p.ctx, "")
	p.check(err)
}

// want compares two values as text.
func (p *program) want(got, want any) {
	p.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		p.Errorf("got %v, want %v", got, want)
	}
}

func (p *program) wantList(got []string, want ...string) {
	p.Helper()
	if !slices.Equal(got, want) {
		p.Errorf("got %q, want %q", got, want)
	}
}

func (p *program) wantLines(n noteapi.Note, want ...string) {
	p.Helper()
	lines, err := n.Read(p.ctx)
	p.check(err)
	p.wantList(lines, want...)
}

// wantSet is like wantList, in any order.
func (p *program) wantSet(got []string, want ...string) {
	p.Helper()
	p.wantList(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))...)
}

func (p *program) add(n noteapi.Note, line string) {
	p.Helper()
	_, err := n.Add(p.ctx, line)
	p.check(err)
}
