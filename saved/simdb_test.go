package saved_test

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A simServer does what package postgres needs of a PostgreSQL server, in memory.
type simServer struct {
	mu      sync.Mutex
	stores  map[string]*simStore
	entries map[string]map[string][]byte // by store and key
	writing map[*simWrite]struct{}       // that have checked their term, and have not changed their entries yet
	undone  error                        // set if an entry lastLine has gone back
}

// simIncarnation identifies the only run of a simServer.
const simIncarnation = "1 1"

// A simWrite is a running statement that changes the entries of a store.
type simWrite struct {
	store string
	lock  string // of the store's row: KEY SHARE, SHARE or UPDATE
	ended chan struct{}
}

// A simStore is a row of vatwork_stores.
type simStore struct {
	term, beat int64
	holder     string
}

// A simAnswer is the answer to a statement.
type simAnswer struct {
	rows    [][]driver.Value
	changed int64
}

type simRows struct{ rows [][]driver.Value }

func (r *simRows) Close() error { return nil }

func (r *simRows) Columns() []string {
	if len(r.rows) == 0 {
		return nil
	}
	return make([]string, len(r.rows[0]))
}

func (r *simRows) Next(to []driver.Value) error {
	if len(r.rows) == 0 {
		return io.EOF
	}
	copy(to, r.rows[0])
	r.rows = r.rows[1:]
	return nil
}

func row(values ...driver.Value) simAnswer { return simAnswer{rows: [][]driver.Value{values}} }

func changed(is bool) simAnswer {
	if is {
		return simAnswer{changed: 1}
	}
	return simAnswer{}
}

// run runs a statement of package postgres. A write takes the given time between its look at the term and its changes.
func (s *simServer) run(statement string, args []driver.NamedValue, work time.Duration) simAnswer {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaitLocks(statement, args)
	if !isWrite(statement) {
		return s.answer(statement, args)
	}
	parts := decode[[]simPart](args[0].Value.(string))
	parts = slices.DeleteFunc(parts, func(p simPart) bool {
		x := s.stores[p.Store]
		return x == nil || x.term != p.Term || x.holder != p.Holder
	})
	if work > 0 && len(parts) > 0 {
		ended := make(chan struct{})
		defer close(ended)
		for _, p := range parts {
			w := &simWrite{store: p.Store, lock: lockOf(statement), ended: ended}
			s.writing[w] = struct{}{}
			defer delete(s.writing, w)
		}
		s.mu.Unlock()
		time.Sleep(work)
		s.mu.Lock()
	}
	var written simAnswer
	for _, p := range parts {
		s.set(p)
		written.rows = append(written.rows, []driver.Value{p.Store, p.Term, int64(1), false})
	}
	return written
}

// A simPart is what a statement writes to one store, if that has the term.
type simPart struct {
	Store        string
	Holder       string
	Term         int64
	Keys, Values [][]byte
}

// lockOf returns which lock a statement has on the rows of vatwork_stores that it reads or changes.
func lockOf(statement string) string {
	switch {
	case strings.Contains(statement, "FOR KEY SHARE"):
		return "KEY SHARE"
	case strings.Contains(statement, "FOR SHARE"):
		return "SHARE"
	case strings.Contains(statement, "FOR UPDATE"), strings.Contains(statement, "DELETE FROM vatwork_stores"):
		return "UPDATE"
	case strings.Contains(statement, "UPDATE vatwork_stores"):
		return "NO KEY UPDATE"
	}
	return ""
}

// conflicts is PostgreSQL's table of row locks, as far as it is needed here.
var conflicts = map[string][]string{
	"KEY SHARE": {"UPDATE"},
	"SHARE":     {"NO KEY UPDATE", "UPDATE"},
	"UPDATE":    {"KEY SHARE", "SHARE", "NO KEY UPDATE", "UPDATE"},
}

// awaitLocks waits for writes that hold a lock which a statement needs. The caller holds mu.
func (s *simServer) awaitLocks(statement string, args []driver.NamedValue) {
	lock := lockOf(statement)
	if strings.Contains(statement, "SKIP LOCKED") {
		return // see take
	}
	blocks := func(w *simWrite) bool {
		return slices.Contains(conflicts[w.lock], lock) && slices.ContainsFunc(args, func(a driver.NamedValue) bool {
			text, is := a.Value.(string)
			return is && (text == w.store || strings.Contains(text, strconv.Quote(w.store)))
		})
	}
	for {
		var first *simWrite
		for w := range s.writing {
			if blocks(w) {
				first = w
			}
		}
		if first == nil {
			return
		}
		s.mu.Unlock()
		<-first.ended
		s.mu.Lock()
	}
}

// answer runs a statement at once. Each case begins with a part of its text that no other statement has.
func (s *simServer) answer(statement string, args []driver.NamedValue) simAnswer {
	text := func(i int) string {
		if b, is := args[i].Value.([]byte); is {
			return string(b)
		}
		return args[i].Value.(string)
	}
	number := func(i int) int64 { return args[i].Value.(int64) }
	is := func(part string) bool { return strings.Contains(statement, part) }
	switch {
	case is("current_setting('fsync')"):
		return row("on")
	case is("SELECT to_regclass('vatwork_entries') IS NOT NULL"): // Package archive then looks for no unfinished import.
		return row(false)
	case is("to_regclass"):
		return row("user", "schema", true, true)
	case is("FROM pg_proc"): // The user may not create the function, so each write shows its locks.
		return row("function", false, nil)
	case is("WHERE beat > 0"): // stores that are named like a slot
		return simAnswer{}
	case is("generate_series"):
		for i := range number(1) {
			s.add(fmt.Sprint(text(0), i), "")
		}
		return simAnswer{}
	case is("VALUES ($1, 0, 0, '')"):
		return changed(s.add(text(0), ""))
	case is("SELECT $1::text, 0, 0, $2::text"):
		s.add(text(0), text(1))
		return row(simIncarnation)
	case is("e.xmin::text"): // The server never restarts, so a holder that has failed its fence has lost its row.
		return simAnswer{}
	case is("DELETE FROM vatwork_stores WHERE store = $1 AND beat = $2"):
		x := s.stores[text(0)]
		if x == nil || x.beat != number(1) {
			return changed(false)
		}
		delete(s.stores, text(0))
		return changed(true)
	case is("DELETE FROM vatwork_stores WHERE store = $1"):
		delete(s.stores, text(0))
		return simAnswer{}
	case is("WITH own AS"):
		return s.renew(text(0), text(1), text(2), text(3))
	case is("SET holder = '' FROM json_to_recordset"):
		for _, x := range s.atTerm(text(0)) {
			if x.holder == decode[[]simPart](text(0))[0].Holder {
				x.holder = ""
			}
		}
		return simAnswer{}
	case is("WITH wanted AS"):
		return s.take(text(0), text(1))
	case is("SET term = $3"):
		x := s.stores[text(0)]
		if x == nil || x.term != number(1) && x.term != number(2) || x.holder != text(3) {
			return changed(false)
		}
		x.term = number(2)
		return changed(true)
	case is("(SELECT value FROM vatwork_entries"):
		if value, has := s.entries[text(0)][text(1)]; has {
			return row(false, simIncarnation, slices.Clone(value))
		}
		return row(false, simIncarnation, nil)
	case is("count(*) OVER ()"):
		return s.page(text(0), text(1), text(2), text(3), number(4))
	}
	panic("the simulation does not know the statement " + statement)
}

func decode[T any](text string) (x T) {
	if err := json.Unmarshal([]byte(text), &x); err != nil {
		panic(err)
	}
	return x
}

func (s *simServer) add(name, holder string) bool {
	if s.stores[name] != nil {
		return false
	}
	s.stores[name] = &simStore{holder: holder}
	return true
}

// renew is the statement of members.beat. Like PostgreSQL, it returns the rows as they were before.
func (s *simServer) renew(own, holder, slots, members string) (a simAnswer) {
	x := s.stores[own]
	for name, r := range s.stores {
		if strings.HasPrefix(name, slots) || strings.HasPrefix(name, members) {
			a.rows = append(a.rows, []driver.Value{name, r.term, r.beat, r.holder, x != nil})
		}
	}
	if x != nil {
		x.beat++
		x.holder = holder
	}
	return a
}

func (s *simServer) take(wanted, holder string) (a simAnswer) {
	free := s.atTerm(wanted)
	for w := range s.writing {
		delete(free, w.store)
	}
	for name, x := range free {
		x.term++
		x.holder = holder
		a.rows = append(a.rows, []driver.Value{name, x.term, holder, simIncarnation})
	}
	return a
}

// atTerm returns those of the given rows that still have the given terms.
func (s *simServer) atTerm(wanted string) map[string]*simStore {
	all := map[string]*simStore{}
	for _, w := range decode[[]simPart](wanted) {
		if x := s.stores[w.Store]; x.term == w.Term {
			all[w.Store] = x
		}
	}
	return all
}

func (s *simServer) set(p simPart) {
	all := s.entries[p.Store]
	if all == nil {
		all = map[string][]byte{}
		s.entries[p.Store] = all
	}
	for i, value := range p.Values {
		key := string(p.Keys[i])
		if value == nil {
			delete(all, key)
			continue
		}
		if old := string(all[key]); strings.HasSuffix(key, lastLine) && string(value) < old {
			s.undone = fmt.Errorf("a late write has put line %s in place of %s", value, old)
		}
		all[key] = value
	}
}

func (s *simServer) page(store, prefix, after, behind string, most int64) (a simAnswer) {
	all := s.entries[store]
	keys := slices.Sorted(maps.Keys(all))
	keys = slices.DeleteFunc(keys, func(k string) bool { return k < prefix || k <= after || k >= behind })
	keys = keys[:min(len(keys), int(most))]
	for _, k := range keys {
		a.rows = append(a.rows, []driver.Value{false, simIncarnation, []byte(k), slices.Clone(all[k]), int64(len(keys))})
	}
	if len(keys) == 0 {
		return row(false, simIncarnation, nil, nil, nil)
	}
	return a
}

// entriesOf returns the entries of a slot that begin with a prefix, without it.
func (s *simServer) entriesOf(slot int, prefix string) map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]string{}
	for key, value := range s.entries[fmt.Sprint("saved#", slot)] {
		if rest, has := strings.CutPrefix(key, prefix); has {
			all[rest] = string(value)
		}
	}
	return all
}

// holders returns how many slots each member has.
func (s *simServer) holders() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]int{}
	for name, r := range s.stores {
		if strings.Contains(name, "#") && r.holder != "" {
			node, _, _ := strings.Cut(r.holder, "/")
			all[node]++
		}
	}
	return all
}

// neighbor is another store in the same database, whose name begins like the rows of the first store's members.
const neighbor = "saved@test"

func newSimServer() *simServer {
	return &simServer{
		stores: map[string]*simStore{neighbor: {term: 1, beat: 1, holder: "node/RUN/10s"}}, entries: map[string]map[string][]byte{}, writing: map[*simWrite]struct{}{},
	}
}

func (s *simServer) hasNeighbor() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stores[neighbor] != nil
}

// connect returns a pool for one node.
func (s *simServer) connect(seed uint64) (*sql.DB, *simLink) {
	l := &simLink{server: s, rand: rand.New(rand.NewPCG(seed, 0)), latency: time.Millisecond, cut: make(chan struct{})}
	if l.rand.IntN(4) == 0 {
		l.latency = 100 * time.Millisecond
	}
	return sql.OpenDB(l), l
}
