package builtin

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/base/vatnet"
)

// TestTableMatchesSchema checks that each method of vatnet.capnp has a row, and that the only other rows of its interfaces are the
// undeclared ones.
func TestTableMatchesSchema(t *testing.T) {
	ids := map[string]uint64{
		"Watched": vatnet.Watched_TypeID, "Serving": vatnet.Serving_TypeID, "Described": vatnet.Described_TypeID,
		"Narrowing": vatnet.Narrowing_TypeID, "Deadlocks": vatnet.Deadlocks_TypeID, "Batch": vatnet.Batch_TypeID, "NoOp": vatnet.NoOp_TypeID,
	}
	want := map[string]Method{"Serving.cancelCheck": {Serving, 0xfff0}, "Described.isStreaming": {Described, 2}}
	schema, err := os.ReadFile("../../../transport/vatnet.capnp")
	if err != nil {
		t.Fatal(err)
	}
	var iface string
	for _, m := range regexp.MustCompile(`(?m)^interface (\w+)|^  (\w+) @(\d+) \(`).FindAllStringSubmatch(string(schema), -1) {
		if m[1] == "" {
			ordinal, _ := strconv.Atoi(m[3])
			want[iface+"."+m[2]] = Method{ids[iface], uint16(ordinal)}
		} else if iface = m[1]; !IsInterface(ids[iface]) {
			t.Errorf("IsInterface lacks %s", iface)
		}
	}
	for name, m := range want {
		if got := m.row().name; got != name {
			t.Errorf("the row of %s @%d is %q", name, m.Ordinal, got)
		}
	}
	for _, r := range table {
		if m := (Method{r.iface, r.ordinal}); IsInterface(r.iface) && want[r.name] != m {
			t.Errorf("vatnet.capnp lacks %s @%d", r.name, r.ordinal)
		}
	}
}

// TestRowsAreConsistent checks what the users of the traits rely on.
func TestRowsAreConsistent(t *testing.T) {
	for i, r := range table {
		m := Method{r.iface, r.ordinal}
		if m.row() != &table[i] {
			t.Errorf("%s has two rows", r.name)
		}
		if (m.Is(Urgent|Probe|Passive) || r.class != stop.Work) && !m.Is(Reserved) {
			t.Errorf("%s isn't Reserved", r.name)
		}
		if (m.Is(Probe) || r.ordinal == CycleOrdinal) && !(m.Is(Probe) && m.Is(Passive)) {
			t.Errorf("%s isn't a Passive Probe", r.name)
		}
	}
}

func TestOtherMethodsAreThePrograms(t *testing.T) {
	for _, m := range []Method{{1, 0}, {Watcher, 0}, {Narrowing + uint64(len(buckets)), 1}} {
		if m.Is(^Trait(0)) || m.Class() != stop.Work || !m.FollowsStreams() {
			t.Errorf("%x has the row %+v", m, m.row())
		}
	}
}

func TestClassify(t *testing.T) {
	hex := func(id uint64) string { return fmt.Sprintf("%#x", id) }
	for _, tt := range []struct {
		iface, method string
		want          Kind
	}{
		{hex(NoOp), "0", Marker},
		{"vatnet.capnp:NoOp", "arrival", Marker},
		{hex(NoOp), "2", Housekeeping},
		{hex(NoOp), "3", Routing},
		{hex(Watcher), "65534", Marker},
		{"names.capnp:Watcher", "65535", Marker},
		{hex(Watcher), "0", Ordinary},
		{"0x1234", "65535", CycleTest},
		{hex(Left), "0", Housekeeping},
		{hex(Watched), "0", Housekeeping},
		{hex(Serving), "1", Housekeeping},
		{"kitchen.capnp:Serving", "check", Ordinary},
		{hex(Described), "0", Housekeeping},
		{hex(Deadlocks), "0", Housekeeping},
		{hex(Batch), "0", Ordinary},
	} {
		if got, _ := Classify(tt.iface, tt.method); got != tt.want {
			t.Errorf("Classify(%s, %s) = %d, want %d", tt.iface, tt.method, got, tt.want)
		}
	}
}
