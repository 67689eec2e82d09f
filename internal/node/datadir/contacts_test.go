package datadir

import (
	"slices"
	"testing"
)

// TestContacts saves addresses of members for the next start, but not for one with other seeds.
func TestContacts(t *testing.T) {
	f, seeds := &Folder{path: t.TempDir()}, []string{"a:1", "b:1"}
	if got := f.Contacts(seeds); got != nil {
		t.Errorf("Contacts() = %q before the first save, want nil", got)
	}
	want := []string{"10.0.0.1:7946", "10.0.0.2:7946"}
	if err := f.SaveContacts(seeds, want); err != nil {
		t.Fatal(err)
	}
	if got := f.Contacts(seeds); !slices.Equal(got, want) {
		t.Errorf("Contacts() = %q, want %q", got, want)
	}
	if got := f.Contacts([]string{"c:1"}); got != nil {
		t.Errorf("Contacts() = %q with other seeds, want nil", got)
	}
}
