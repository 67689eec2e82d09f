//go:build unix

package stored

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// items has the checks for each type of stored data. early runs before the alarm, and late after the alarm and a restart.
var items = []struct {
	since       string
	early, late func(*program)
}{
	{first, checkReferences, checkEndOfReferences},
	{objects, checkObjects, nil},
	{objects, checkEntries, nil},
	{objects, nil, checkWakes},
	{objects, checkIndex, nil},
	{feeds, checkFeeds, checkTrimmedFeed},
	{feeds, checkNarrowedReferences, nil},
	{feeds, useReminders, checkReminders},
	{keys, checkKeys, nil},
	{keys, checkErased, nil},
	{outboxes, sendMessage, checkMessages},
	{collections, checkCollection, nil},
	{outsiders, checkOutcomes, nil},
	{grants, checkGrants, checkEndOfGrants},
	{grants, nil, checkExpiredKey},
	{feeds, checkStructIDs, nil},
	{objects, nil, checkOnRemove},
}

// checkItems checks everything that a sample has stored.
func checkItems(p *program) {
	p.start()
	for _, it := range items {
		if p.since(it.since) && it.early != nil {
			it.early(p)
		}
	}
	time.Sleep(time.Until(p.alarm) + 5*time.Second)
	p.stop()
	p.start()
	time.Sleep(5 * time.Second) // Nothing may happen a second time.
	for _, it := range items {
		if p.since(it.since) && it.late != nil {
			it.late(p)
		}
	}
	p.stop()
	if bytes.Contains(p.export(), []byte("leftover")) {
		p.Error("the node hasn't finished the interrupted removal")
	}
	if strings.Contains(p.log.String(), "level=ERROR") {
		p.Error("the node has logged an error")
	}
}

func TestFile(t *testing.T) {
	forVersions(t, first, func(t *testing.T, v version) {
		s := v.unpack(t, "file")
		s.run(t, s.folder("node"), func(p *program) {
			checkItems(p)
			if p.since(outboxes) && strings.Contains(p.log.String(), "built indexes") {
				p.Error("the node has built the stored index again")
			}
		})
	})
}

func TestPostgres(t *testing.T) {
	longtests.Slow(t)
	server := startServer(t)
	forVersions(t, first, func(t *testing.T, v version) {
		s := v.unpack(t, "postgres")
		s.run(t, server.restore(t, s), func(p *program) {
			p.node = p.startNode("node", p.data)
			began := time.Now()
			p.check(p.openStore())
			if waited := time.Since(began); waited < 10*time.Second || waited >= takeover {
				p.Errorf("the node has taken the store from the crashed one after %v, want the ten seconds of that one's lease", waited)
			}
			p.stop()
			checkItems(p)
		})
	})
}

// TestPostgresWithFewRights runs as a role that can't add today's functions to the old tables.
func TestPostgresWithFewRights(t *testing.T) {
	longtests.Extra(t)
	server := startServer(t)
	server.exec(t, server.Address(), "CREATE ROLE app LOGIN")
	forVersions(t, first, func(t *testing.T, v version) {
		if v.after(first) {
			longtests.Only(t)
		}
		s := v.unpack(t, "postgres")
		at := server.restore(t, s)
		server.exec(t, at.database, `REVOKE CREATE ON SCHEMA public FROM PUBLIC;
			GRANT SELECT, INSERT, UPDATE, DELETE ON vatwork_stores, vatwork_entries TO app`)
		at.database += " user=app"
		s.run(t, at, checkItems)
	})
}

// TestFixturesAreInterrupted checks that the writer has crashed at the right moment. Otherwise some checks would have nothing to find.
func TestFixturesAreInterrupted(t *testing.T) {
	forVersions(t, objects, func(t *testing.T, v version) {
		want := map[string]int{"leftover of half removed": 1}
		if v.since(outboxes) {
			want["unconfirmed"] = 2 // in the receiver's state, and in the outbox
		}
		if v.commit == feeds {
			want["stale"] = 4 // in the queue, and in the lists of two objects
		}
		s, dump := v.unpack(t, "file"), string(v.unpack(t, "postgres").read("dump.sql"))
		s.run(t, s.folder("node"), func(p *program) {
			files := string(p.export())
			for text, n := range want {
				if a, b := strings.Count(files, text), strings.Count(dump, hex.EncodeToString([]byte(text))); a != n || b != n {
					p.Errorf("the files have %q %d times, and the dump %d times, want %d: rebuild the fixture", text, a, b, n)
				}
			}
		})
	})
}
