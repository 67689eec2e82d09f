//go:build unix

package stored

import (
	"archive/tar"
	"compress/gzip"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/lib/pq"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/pg"
)

func TestMain(m *testing.M) { fixture.NodeMain(m) }

// The versions that the checks name, in the order of testdata/versions.
const (
	first         = "c995e72"
	objects       = "7a80b8e"
	feeds         = "af17e0dc"
	keys          = "72be20ea"
	owners        = "ec9d1115"
	outboxes      = "e613751a"
	collections   = "a6802420"
	outsiders     = "c421609b"
	grants        = "eee9e38f"
	origins       = "9260b684"
	knownStores   = "9fb844f4"
	lastWithWakes = "506e0d5b"
	sharedMarks   = "851df1b2"
	structIDs     = "3cd01763"
)

// A version is a commit of testdata/versions.
type version struct {
	commit  string
	earlier []string
}

// since reports whether the version is that of a commit, or a later one.
func (v version) since(commit string) bool { return v.commit == commit || v.after(commit) }

func (v version) after(commit string) bool { return slices.Contains(v.earlier, commit) }

// forVersions runs f as a subtest for a commit and all later ones. Those between the first and the last are further variants.
func forVersions(t *testing.T, since string, f func(*testing.T, version)) {
	var earlier []string
	lines := slices.Collect(strings.Lines(string(fixture.Must(os.ReadFile("testdata/versions")))))
	for i, line := range lines {
		v := version{strings.Fields(line)[0], earlier}
		if v.since(since) {
			t.Run(v.commit, func(t *testing.T) {
				if v.commit != since && i < len(lines)-1 {
					longtests.Extra(t)
				}
				f(t, v)
			})
		}
		earlier = append(earlier, v.commit)
	}
	if !slices.Contains(earlier, since) {
		t.Errorf("testdata/versions lacks %s", since)
	}
}

// A sample is a copy of one half of a fixture.
type sample struct {
	version
	dir   string
	kept  map[string]string
	alarm time.Time // when reminders are due, and links expire
}

// unpack copies the half "file" or "postgres" of a fixture.
func (v version) unpack(t *testing.T, half string) *sample {
	file, err := os.Open("testdata/" + v.commit + ".tar.gz")
	fixture.Check(t, err)
	defer file.Close()
	s := &sample{version: v, dir: fixture.ShortDir(t)}
	for files := tar.NewReader(fixture.Must(gzip.NewReader(file))); ; {
		header, err := files.Next()
		if err == io.EOF {
			break
		}
		fixture.Check(t, err)
		if name, isWanted := strings.CutPrefix(header.Name, half+"/"); isWanted && header.Typeflag == tar.TypeReg {
			fixture.WriteFile(t, s.path(name), string(fixture.Must(io.ReadAll(files))))
		}
	}
	fixture.Check(t, json.Unmarshal(s.read("kept.json"), &s.kept))
	s.alarm = fixture.Must(time.Parse(time.RFC3339, s.get("alarm")))
	return s
}

func (s *sample) path(name string) string { return filepath.Join(s.dir, name) }

func (s *sample) read(name string) []byte { return fixture.Must(os.ReadFile(s.path(name))) }

// get returns a value of kept.json. A check must not pass because a link or a cursor is missing.
func (s *sample) get(name string) string {
	if s.kept[name] == "" {
		panic(fmt.Sprintf("the fixture %s lacks %q", s.commit, name))
	}
	return s.kept[name]
}

// A place is where a node finds its data.
type place struct {
	data     string // the data directory
	database string // the address of PostgreSQL, or "" for files
}

func (s *sample) folder(name string) place { return place{data: s.path(name)} }

// A server is a PostgreSQL server with a database for each subtest.
type server struct {
	*pg.Server
	databases atomic.Int64
}

// startServer skips the test if PostgreSQL isn't installed.
func startServer(t *testing.T) *server {
	s := &server{Server: pg.New(t)}
	t.Cleanup(s.Remove)
	s.NoSync = true
	fixture.Check(t, s.Create())
	return s
}

func (*server) exec(t *testing.T, address, statement string) {
	pool := fixture.Must(sql.Open("postgres", address))
	defer pool.Close()
	_, err := pool.Exec(statement)
	fixture.Check(t, err)
}

// empty returns a new database, and a new data directory for its node.
func (s *server) empty(t *testing.T) place {
	name := fmt.Sprint("test", s.databases.Add(1))
	s.exec(t, s.Address(), "CREATE DATABASE "+name)
	return place{fixture.DataDir(t), s.Address() + " dbname=" + name}
}

// restore returns a new database with a sample's dump.
func (s *server) restore(t *testing.T, from *sample) place {
	p := s.empty(t)
	psql := s.Command(s.Program("psql"), "--no-psqlrc", "--single-transaction", "--set=ON_ERROR_STOP=1", "--file=-", p.database)
	psql.Stdin = strings.NewReader(string(from.read("dump.sql")))
	if out, err := psql.CombinedOutput(); err != nil {
		t.Fatalf("psql: %v\n%s", err, out)
	}
	return p
}
