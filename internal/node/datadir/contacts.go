package datadir

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// Contacts returns the gossip addresses that an earlier run has saved for the same seeds. A node with other seeds
// joins another cluster, and must not connect that cluster to the old one. A node can start without contacts, so
// errors are ignored.
func (f *Folder) Contacts(seeds []string) []string {
	text, _ := os.ReadFile(filepath.Join(f.path, contactsName))
	saved, addresses, _ := strings.Cut(string(text), "\n")
	if saved != strings.Join(seeds, " ") {
		return nil
	}
	return strings.Fields(addresses)
}

// SaveContacts saves the gossip addresses of some members for the next start. The first line of the file has the seeds.
func (f *Folder) SaveContacts(seeds, addresses []string) error {
	lines := append([]string{strings.Join(seeds, " ")}, addresses...)
	return osutil.ReplaceFile(filepath.Join(f.path, contactsName), []byte(strings.Join(lines, "\n")))
}
