package suite

import (
	"bytes"
	"strings"
	"testing"
)

// TestNoCpp expects no error on a machine without the C++ library, so that the other systems are
// measured.
func TestNoCpp(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	var progress bytes.Buffer
	s := &benchRun{bench: "calls", cfg: Config{Progress: &progress}}
	if err := try(func() { s.addCpp(t.Context(), cppCalls{1, 16, 0}) }); err != nil || len(s.subjects) > 0 {
		t.Errorf("%d subjects, error %v", len(s.subjects), err)
	}
	if line := progress.String(); strings.Count(line, "\n") != 1 || !strings.Contains(line, "install capnproto, libcapnp-dev") {
		t.Errorf("progress: %q", line)
	}
}
