package epochfile

import (
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestNextGrows(t *testing.T) {
	path := filepath.Join(t.TempDir(), "epoch")
	last := uint64(0)
	for range 3 {
		next, err := Next(path)
		if err != nil || next <= last {
			t.Fatalf("after %d: %d, %v", last, next, err)
		}
		last = next
	}
	// The clock was set back by two centuries.
	last = math.MaxInt64
	if err := os.WriteFile(path, []byte(strconv.FormatUint(last, 10)), 0o600); err != nil {
		t.Fatal(err)
	}
	if next, err := Next(path); err != nil || next != last+1 {
		t.Errorf("got %d, %v, want %d", next, err, last+1)
	}
	if names, _ := os.ReadDir(filepath.Dir(path)); len(names) != 1 {
		t.Errorf("left behind: %v", names)
	}
}

func TestNextRefuses(t *testing.T) {
	path := filepath.Join(t.TempDir(), "epoch")
	if err := os.WriteFile(path, []byte("soon"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Next(path); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("got %v", err)
	}
	if got, _ := os.ReadFile(path); string(got) != "soon" {
		t.Errorf("the file holds %q", got)
	}
	if _, err := Next(filepath.Join(path, "epoch")); err == nil {
		t.Error("no error where there is no folder")
	}
}
