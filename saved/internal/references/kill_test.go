package references_test

import (
	"bufio"
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	chat "github.com/vatwork/vatwork/examples/saved/chat/capnpgo"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/internal/link"
	"github.com/vatwork/vatwork/saved/internal/references"
)

// killFolder is the environment variable that tells the host of TestKill its data folder.
const killFolder = "VATWORK_TEST_KILL"

var kills = flag.Int("kills", 0, "how often TestKill kills a host; 0 means a few times")

// TestKill kills a host at random moments, while it saves, updates and revokes. The next host has everything that was
// acknowledged, and nothing that was revoked.
func TestKill(t *testing.T) {
	if folder := os.Getenv(killFolder); folder != "" {
		writeUntilKilled(t, folder)
		return
	}
	longtests.Extra(t) // After each crash, revocations wait for 15 seconds.
	t.Parallel()
	cfg := configure(t, "host")
	all := map[string]*fate{}
	if *kills == 0 {
		*kills = longtests.Pick(5, 50)
	}
	for round := range *kills {
		known := runAndKill(t, cfg.Data)
		db := open(t, filepath.Join(cfg.Data, "saved.db"))
		check(t, db, known)
		db.Close()
		if t.Failed() {
			t.Fatalf("round %d", round)
		}
		for uri, f := range known {
			all[uri] = f
		}
	}
	h := serve(t, cfg, Options{})
	h.isMany = true
	check(t, inner(h.store).Entries(), all)
	revoked, restored := 0, 0
	for uri, f := range all {
		if f.revoked == "revoked" {
			revoked++
		} else if f.revoked == "" && restored < 100 {
			restored++
			wantTitle(t, restore(t, h.node, uri), titleIn(t, inner(h.store), uri))
		}
	}
	t.Logf("%d references, of which %d were revoked", len(all), revoked)
}

// A fate is what a killed host has acknowledged about a reference.
type fate struct {
	updates int
	revoked string // "revoking" while that may have happened, then "revoked"
}

// writeUntilKilled runs a host. It prints what it acknowledges: an event, and a URI.
func writeUntilKilled(t *testing.T, folder string) {
	h := serve(t, vatwork.Config{Name: "host", Data: folder}, Options{})
	h.isMany = true
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for !t.Failed() {
				uri := h.save(t, "")
				fmt.Println("saved", uri)
				r, err := Restore[chat.Room](t.Context(), h.node, uri)
				for range rand.IntN(4) {
					if err == nil {
						err = say(t.Context(), r, "x")
					}
					if err == nil {
						fmt.Println("updated", uri)
					}
				}
				r.Release()
				if err == nil && rand.IntN(2) == 0 {
					fmt.Println("revoking", uri)
					if err = h.store.Revoke(t.Context(), uri); err == nil {
						fmt.Println("revoked", uri)
					}
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
}

// runAndKill runs a host, kills it after some writes, and returns what it has acknowledged.
func runAndKill(t *testing.T, folder string) map[string]*fate {
	t.Helper()
	cmd := exec.Command(os.Args[0], "-test.run=^TestKill$")
	cmd.Env = append(os.Environ(), killFolder+"="+folder, "TMPDIR="+t.TempDir())
	var log bytes.Buffer
	cmd.Stderr = &log
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	known := map[string]*fate{}
	lines := bufio.NewReader(out)
	for left := 1 + rand.IntN(100); ; left-- { // after the first line, because the host makes its files before that
		if left == 0 { // during a write
			time.AfterFunc(time.Duration(rand.IntN(5000))*time.Microsecond, func() { _ = cmd.Process.Kill() })
		}
		line, err := lines.ReadString('\n')
		if err != nil {
			break
		}
		event, uri, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch f := known[uri]; {
		case event == "saved":
			known[uri] = &fate{}
		case f != nil && event == "updated":
			f.updates++
		case f != nil && (event == "revoking" || event == "revoked"):
			f.revoked = event
		default:
			t.Errorf("the host prints %s", line)
		}
	}
	if err := cmd.Wait(); err == nil || err.Error() != "signal: killed" || t.Failed() {
		t.Fatalf("the host has ended by itself: %v\n%s", err, &log)
	}
	return known
}

// check compares a database with what was acknowledged.
func check(t *testing.T, db Database, known map[string]*fate) {
	t.Helper()
	s := references.OnDisk(db, "room")
	for uri, f := range known {
		_, err := s.Find(t.Context(), uri)
		switch {
		case err == link.ErrNone && f.revoked == "":
			t.Errorf("a reference is lost that was acknowledged, with %d updates", f.updates)
		case err == link.ErrNone:
		case err != nil:
			t.Error(err)
		case f.revoked == "revoked":
			t.Error("a reference is back that was revoked")
		default:
			// One more update may have happened.
			if n := len(titleIn(t, s, uri)); n < f.updates || n > f.updates+1 {
				t.Errorf("a room has %d updates, of which %d were acknowledged", n, f.updates)
			}
		}
	}
}

// titleIn returns the title in the recipe of a saved room.
func titleIn(t *testing.T, s *references.Store, uri string) string {
	t.Helper()
	message, err := s.Recipe(t.Context(), uri)
	if err != nil {
		t.Fatal(err)
	}
	recipe, err := chat.ReadRootRecipe(message)
	if err != nil {
		t.Fatal(err)
	}
	title, err := recipe.Title()
	if err != nil {
		t.Fatal(err)
	}
	return title
}
