//go:build unix

package postgres

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// TestTablesAtOnce has the errors that a node can get while another one creates the tables. It has to try again after each of them.
func TestTablesAtOnce(t *testing.T) {
	pool, _ := connect(t)
	for _, name := range []string{"unique_violation", "duplicate_table", "duplicate_object"} {
		if _, err := pool.Exec(`DO $$ BEGIN RAISE ` + name + `; END $$`); stateOf(err) == "" || isPermanent(err) {
			t.Errorf("%s: the node gives up after %v", name, err)
		}
	}
}

// TestRights opens a store as users who lack rights. Each error has a statement that mends it.
func TestRights(t *testing.T) {
	pool, address := connect(t)
	run(t, pool, `CREATE DATABASE rights`, `CREATE ROLE "first-user" LOGIN`, `CREATE ROLE second LOGIN`)
	t.Cleanup(func() { run(t, pool, `DROP DATABASE rights WITH (FORCE)`, `DROP ROLE "first-user", second`) })
	address += " dbname=rights"
	admin := openPool(t, address)
	run(t, admin, `REVOKE CREATE ON SCHEMA public FROM PUBLIC`) // as in PostgreSQL 15 and later
	statement := regexp.MustCompile(`GRANT .*`)
	for _, user := range []string{"first-user", "second"} {
		d := New(openPool(t, address+" user="+user), Options{Store: user, Takeover: time.Hour})
		_, err := d.Join(t.Context(), "a")
		if err == nil || !strings.Contains(err.Error(), "GRANT") {
			t.Fatalf("%s: Join() = %v, want an error with a statement", user, err)
		}
		t.Log(err)
		run(t, admin, statement.FindString(err.Error()))
		m, err := d.Join(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
}
