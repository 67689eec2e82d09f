package command

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestServiceFiles checks that a service leads to the database that psql would use, or that the error names the cause. A
// mistake in the user's file must not lead to the system's service of the same name. The test connects nowhere.
func TestServiceFiles(t *testing.T) {
	const staging = "[staging]\nhost=db\npassword=secret\ndbname=staging\n"
	folder := t.TempDir()
	file := filepath.Join(folder, "services")
	t.Setenv("PGSERVICE", "")
	t.Setenv("PGSERVICEFILE", file)
	t.Setenv("PGSYSCONFDIR", folder)
	check(t, os.WriteFile(filepath.Join(folder, "pg_service.conf"), []byte("[staging]\nhost=db\ndbname=system\n"), 0o600))

	for _, c := range []struct{ name, text, want string }{
		{"plain", staging, "database staging"},
		{"CRLF", strings.ReplaceAll(staging, "\n", "\r\n"), "database staging"},
		{"only in the system's file", "[other]\ndbname=other\n", "database system"},
		{"same value twice", staging + "dbname=staging\n", "database staging"},
		{"repetitions elsewhere", staging + "[other]\nhost=a\nhost=b\n[other]\n", "database staging"},
		{"two values", staging + "#[production]\ndbname=production\n", `line 6 sets dbname of the service "staging" again`},
		{"two definitions", staging + "[staging]\ndbname=production\n", `line 5 defines the service "staging" again`},
		{"stray line", staging + "secret\n", "line 5: want [service]"},
		{"comment after the name", "[staging] # a=b\ndbname=staging\n", "line 1: want [service]"},
		{"byte order mark", "\ufeff" + staging, "byte order mark"},
		{"UTF-16", "\xff\xfe" + strings.Join(strings.Split(staging, ""), "\x00") + "\x00", "byte order mark"},
	} {
		check(t, os.WriteFile(file, []byte(c.text), 0o600))
		for _, address := range []string{
			"service=staging", `service=other password='a service=b' service = 'st\aging'`, "postgres://u:a?service=b@db?service=st%61ging",
		} {
			cfg, err := postgresConfig(address)
			got := fmt.Sprint(err)
			if err == nil {
				got = "database " + cfg.Database
			}
			if !strings.Contains(got, c.want) || strings.Contains(got, "secret") {
				t.Errorf("%s, %s: got %s, want %s", c.name, address, got, c.want)
			}
		}
	}
}
