package command

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/nodetest"
)

// TestOutputsKeepOtherFiles gives each command that writes a file the names of a running node's files, and of a user's file.
func TestOutputsKeepOtherFiles(t *testing.T) {
	node := nodetest.New(t).Start("host")
	serveRooms(t, node)
	notes := filepath.Join(t.TempDir(), "notes.txt")
	check(t, os.WriteFile(notes, []byte("my notes"), 0o600))
	const ofNode = "one of a node's own files"
	refusals := map[string]string{notes: "exists and is not", filepath.Join(node.Data(), "saved.db"): ofNode} // which doesn't exist yet
	files, err := os.ReadDir(node.Data())
	check(t, err)
	for _, f := range files {
		if f.Type().IsRegular() && !strings.HasPrefix(f.Name(), ".") {
			refusals[filepath.Join(node.Data(), f.Name())] = ofNode
		}
	}
	for _, command := range [][]string{{"saved", "export", "--data", node.Data()}, {"demo", "--trace"}, {"soak", "--for", "1s", "--report"}} {
		for path, says := range refusals {
			var log bytes.Buffer
			if code := execute(t.Context(), append(command, path), io.Discard, &log); code == exitOK || !strings.Contains(log.String(), says) {
				t.Fatalf("vatnode %q %s: exit code %d, want a failure that says %q:\n%s", command, path, code, says, &log)
			}
		}
	}
	if text, err := os.ReadFile(notes); string(text) != "my notes" {
		t.Errorf("the notes are now %.40q, %v", text, err)
	}
	for range 2 { // Other names in a data directory are free, and an export replaces an earlier one.
		runSaved(t, exitOK, "exported", "export", filepath.Join(node.Data(), "rooms.export"), "--data", node.Data())
	}
	runSaved(t, exitOK, "exported", "export", filepath.Join(t.TempDir(), "objects.db"), "--data", node.Data())
	check(t, node.Close())
}

// TestOutputAppearsMeanwhile creates another file under an export's name while the export is being written.
func TestOutputAppearsMeanwhile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	err := exportOutput.replace(path, func(io.Writer) error { return os.WriteFile(path, []byte("other"), 0o600) })
	if text, _ := os.ReadFile(path); err == nil || string(text) != "other" {
		t.Errorf("replace() = %v, and the file has %q", err, text)
	}
}
