package sqldb

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A Server does what package postgres needs of a PostgreSQL server, in memory.
type Server struct {
	// OnSet, if not nil, sees each value that is written. It must not call the server.
	OnSet func(key, old, value string)

	mu      sync.Mutex
	stores  map[string]*storeRow
	entries map[string]map[string][]byte // by store and key
	writing map[*write]struct{}          // that have checked their term, and have not changed their entries yet
}

// incarnation identifies the only run of a Server.
const incarnation = "1 1"

// A write is a running statement that changes the entries of a store.
type write struct {
	store string
	lock  string // of the store's row: KEY SHARE, SHARE or UPDATE
	ended chan struct{}
}

// A storeRow is a row of vatwork_stores.
type storeRow struct {
	term, beat int64
	holder     string
}

// A result is the answer to a statement.
type result struct {
	rows    [][]driver.Value
	changed int64
}

type resultRows struct{ rows [][]driver.Value }

func (r *resultRows) Close() error { return nil }

func (r *resultRows) Columns() []string {
	if len(r.rows) == 0 {
		return nil
	}
	return make([]string, len(r.rows[0]))
}

func (r *resultRows) Next(to []driver.Value) error {
	if len(r.rows) == 0 {
		return io.EOF
	}
	copy(to, r.rows[0])
	r.rows = r.rows[1:]
	return nil
}

func row(values ...driver.Value) result { return result{rows: [][]driver.Value{values}} }

func changed(is bool) result {
	if is {
		return result{changed: 1}
	}
	return result{}
}

// run runs a statement of package postgres. A write takes the given time between its look at the term and its changes.
func (s *Server) run(statement string, args []driver.NamedValue, work time.Duration) result {
	if r, isKnown := describe(statement); isKnown {
		return r
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaitLocks(statement, args)
	if !isWrite(statement) {
		return s.answer(statement, args)
	}
	parts := decodeParts(args[0].Value.(string), args[1].Value.(string))
	parts = slices.DeleteFunc(parts, func(p part) bool {
		x := s.stores[p.Store]
		return x == nil || x.term != p.Term || x.holder != p.Holder
	})
	if work > 0 && len(parts) > 0 {
		ended := make(chan struct{})
		defer close(ended)
		for _, p := range parts {
			w := &write{store: p.Store, lock: lockOf(statement), ended: ended}
			s.writing[w] = struct{}{}
			defer delete(s.writing, w)
		}
		s.mu.Unlock()
		time.Sleep(work)
		s.mu.Lock()
	}
	var written result
	for _, p := range parts {
		s.set(p)
		written.rows = append(written.rows, []driver.Value{p.Store, p.Term, int64(1), false})
	}
	return written
}

// A part is what a statement writes to one store, if that has the term.
type part struct {
	Store        string
	Holder       string
	Term, Next   int64 // Only a bid has Next.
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
func (s *Server) awaitLocks(statement string, args []driver.NamedValue) {
	lock := lockOf(statement)
	if strings.Contains(statement, "SKIP LOCKED") {
		return // see take
	}
	blocks := func(w *write) bool {
		return slices.Contains(conflicts[w.lock], lock) && slices.ContainsFunc(args, func(a driver.NamedValue) bool {
			text, is := a.Value.(string)
			return is && (text == w.store || strings.Contains(text, strconv.Quote(w.store)))
		})
	}
	for {
		var first *write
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

// describe answers the questions that package postgres asks about the server when it starts.
func describe(statement string) (_ result, isKnown bool) {
	is := func(text string) bool { return strings.Contains(statement, text) }
	switch {
	case is("current_setting('fsync')"):
		return row("on"), true
	case is("SELECT to_regclass('vatwork_entries') IS NOT NULL"): // Package archive then looks for no unfinished import.
		return row(false), true
	case is("to_regclass"):
		return row("user", "schema", true, true), true
	case is("FROM pg_proc"): // The user may not create the function, so each write shows its locks.
		return row("function", false, nil), true
	case is("WHERE beat > 0"): // stores that are named like a slot
		return result{}, true
	}
	return result{}, false
}

// answer runs a statement at once. Each case begins with a part of its text that no other statement has.
func (s *Server) answer(statement string, args []driver.NamedValue) result {
	text := func(i int) string {
		if b, is := args[i].Value.([]byte); is {
			return string(b)
		}
		return args[i].Value.(string)
	}
	number := func(i int) int64 { return args[i].Value.(int64) }
	is := func(text string) bool { return strings.Contains(statement, text) }
	switch {
	case is("generate_series"):
		for i := range number(1) {
			s.add(fmt.Sprint(text(0), i), "")
		}
		return result{}
	case is("VALUES ($1, 0, 0, '')"):
		return changed(s.add(text(0), ""))
	case is("SELECT $1::text, 0, 0, $2::text"):
		s.add(text(0), text(1))
		return row(incarnation)
	case is("e.xmin::text"): // The server never restarts, so a holder that has failed its fence has lost its row.
		return result{}
	case is("DELETE FROM vatwork_stores WHERE store = $1 AND beat = $2"):
		x := s.stores[text(0)]
		if x == nil || x.beat != number(1) {
			return changed(false)
		}
		delete(s.stores, text(0))
		return changed(true)
	case is("DELETE FROM vatwork_stores WHERE store = $1"):
		delete(s.stores, text(0))
		return result{}
	case is("WITH own AS"):
		return s.renew(text(0), text(1), text(2), text(3), text(6))
	case is("SET holder = '' FROM json_to_recordset"):
		for _, x := range s.atTerm(text(0)) {
			if x.holder == decode[[]part](text(0))[0].Holder {
				x.holder = ""
			}
		}
		return result{}
	case is("WITH wanted AS"):
		return s.take(text(0), text(1))
	case is("SET term = $3"):
		return s.renumber(text(0), number(1), number(2), text(3))
	case is("WITH ORDINALITY"):
		return s.getAll(text(0), text(1))
	case is("(SELECT value FROM vatwork_entries"):
		if value, has := s.entries[text(0)][text(1)]; has {
			return row(false, incarnation, slices.Clone(value))
		}
		return row(false, incarnation, nil)
	case is("count(*) OVER ()"):
		return s.page(text(0), text(1), text(2), text(3), number(4), is("false AS is_match"), is("key DESC"))
	}
	panic("the simulation does not know the statement " + statement)
}

func (s *Server) renumber(store string, old, next int64, holder string) result {
	x := s.stores[store]
	if x == nil || x.term != old && x.term != next || x.holder != holder {
		return changed(false)
	}
	x.term = next
	return changed(true)
}

func (s *Server) getAll(entries, names string) result {
	found, stores := row(int64(0), nil, false, incarnation), decodeNames(names)
	for i, entry := range strings.Fields(entries) {
		store, key, _ := strings.Cut(entry, ":")
		if value, has := s.entries[stores[store]][string(decodeBytes(key))]; has {
			found.rows = append(found.rows, []driver.Value{int64(i + 1), slices.Clone(value), nil, nil})
		}
	}
	return found
}

func decode[T any](text string) (x T) {
	if err := json.Unmarshal([]byte(text), &x); err != nil {
		panic(err)
	}
	return x
}

func (s *Server) add(name, holder string) bool {
	if s.stores[name] != nil {
		return false
	}
	s.stores[name] = &storeRow{holder: holder}
	return true
}

type namedRow struct {
	name string
	storeRow
}

var digests = maphash.MakeSeed()

// renew is the statement of members.beat. Like PostgreSQL, it returns the rows as they were before.
func (s *Server) renew(own, holder, slots, members, known string) (a result) {
	x, sum := s.stores[own], uint64(0)
	for name, r := range s.stores {
		if strings.HasPrefix(name, slots) {
			sum += maphash.Comparable(digests, namedRow{name, *r})
		}
	}
	digest := strconv.FormatUint(sum, 36)
	for name, r := range s.stores {
		if strings.HasPrefix(name, slots) && digest != known || strings.HasPrefix(name, members) {
			a.rows = append(a.rows, []driver.Value{name, r.term, r.beat, r.holder, x != nil, digest})
		}
	}
	if x != nil {
		x.beat++
		x.holder = holder
	}
	return a
}

func (s *Server) take(wanted, holder string) (a result) {
	free := s.atTerm(wanted)
	for w := range s.writing {
		delete(free, w.store)
	}
	for _, w := range decode[[]part](wanted) {
		if x := free[w.Store]; x != nil {
			x.term, x.holder = w.Next, holder
			a.rows = append(a.rows, []driver.Value{w.Store, x.term, holder, incarnation})
		}
	}
	return a
}

// atTerm returns those of the given rows that still have the given terms.
func (s *Server) atTerm(wanted string) map[string]*storeRow {
	all := map[string]*storeRow{}
	for _, w := range decode[[]part](wanted) {
		if x := s.stores[w.Store]; x.term == w.Term {
			all[w.Store] = x
		}
	}
	return all
}

func (s *Server) set(p part) {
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
		if s.OnSet != nil {
			s.OnSet(key, string(all[key]), string(value))
		}
		all[key] = value
	}
}

// page ignores the conditions that only make a page smaller. For a count, it returns only the last entry, without a value.
func (s *Server) page(store, prefix, after, behind string, most int64, isCount, isDescending bool) (a result) {
	all := s.entries[store]
	keys := slices.Sorted(maps.Keys(all))
	keys = slices.DeleteFunc(keys, func(k string) bool { return k < prefix || k <= after || k >= behind })
	if len(keys) == 0 {
		return row(false, incarnation, nil, nil, nil, nil)
	}
	if isCount {
		return row(false, incarnation, []byte(keys[len(keys)-1]), nil, int64(1), int64(len(keys)))
	}
	if isDescending {
		slices.Reverse(keys)
	}
	keys = keys[:min(len(keys), int(most))]
	for _, k := range keys {
		a.rows = append(a.rows, []driver.Value{false, incarnation, []byte(k), append([]byte{}, all[k]...), int64(len(keys)), nil})
	}
	return a
}

// EntriesOf returns the entries of a slot that begin with a prefix, without it.
func (s *Server) EntriesOf(slot int, prefix string) map[string]string {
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

// Holders returns how many slots each member has.
func (s *Server) Holders() map[string]int {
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

// New returns an empty database.
func New() *Server {
	return &Server{
		stores: map[string]*storeRow{neighbor: {term: 1, beat: 1, holder: "node/RUN/10s"}}, entries: map[string]map[string][]byte{}, writing: map[*write]struct{}{},
	}
}

// HasNeighbor reports whether the row of the other store is still there.
func (s *Server) HasNeighbor() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stores[neighbor] != nil
}

// Connect returns a pool for one node.
func (s *Server) Connect(seed uint64) (*sql.DB, *Connector) {
	l := &Connector{server: s, rand: rand.New(rand.NewPCG(seed, 0)), latency: time.Millisecond, cut: make(chan struct{})}
	if l.rand.IntN(4) == 0 {
		l.latency = 100 * time.Millisecond
	}
	return sql.OpenDB(l), l
}
