//go:build unix

package command

import (
	"bytes"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/pg"
)

func TestPostgresAddresses(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	for _, name := range []string{"PGHOST", "PGPORT", "PGDATABASE", "PGPASSWORD", "PGSSLMODE"} {
		t.Setenv(name, "")
		os.Unsetenv(name)
	}
	defer func(old string) { postgresSockets = old }(postgresSockets)
	postgresSockets = t.TempDir()
	check(t, os.WriteFile(filepath.Join(postgresSockets, ".s.PGSQL.5432"), nil, 0o600))
	for address, want := range map[string]string{
		"postgres://u@db/chat":                                      "db:5432 chat prefer",
		"host=db dbname=chat password=a://b":                        "db:5432 chat prefer a://b",
		"postgres://u@localhost/chat?ssl=true":                      "localhost:5432 chat require",
		"postgres://u@db/chat?sslrootcert=ca.pem":                   "db:5432 chat", // lib/pq's default, which verifies
		"postgresql://u:p%40'ss@a:1,[::1]:2,c/x%20y?sslmode=allow":  "a:1 ::1:2 c:5432 x y allow p@'ss",
		"postgres://a,b:2/chat":                                     "a:5432 b:2 chat prefer",
		"postgres://a,b/chat?port=7":                                "a:7 b:7 chat prefer",
		"postgres://[::1]/chat":                                     "::1:5432 chat prefer",
		"postgres://%2Frun%2Fpg/chat":                               "/run/pg:5432 chat disable",
		"postgres:///chat?host=/run/pg":                             "/run/pg:5432 chat disable",
		"postgres://db?user=a@b&dbname=chat":                        "db:5432 chat prefer",
		"chat":                                                      postgresSockets + ":5432 localhost:5432 chat prefer",
		"postgres://db/chat?channel_binding=prefer&keepalives=1":    "db:5432 chat prefer",
		"postgres://db/chat?default_query_exec_mode=exec&geqo2=off": "db:5432 chat prefer map[geqo2:off]",
		"postgres://db/chat?channel_binding=require":                "channel_binding is not supported",
		"postgres://db/chat?sslmode=yes":                            "pq: wrong value for \"sslmode\"",
		"postgres://u:secret/x@db/chat":                             "want an address",
		"postgres://u:secret%@db/chat":                              "want an address",
		"u:secret@db/chat":                                          "want an address",
		"mysql://u:secret@db/chat?a=b":                              "want an address",
		"password=a secret":                                         "want an address",
	} {
		cfg, err := postgresConfig(address)
		if err != nil {
			if !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("%s: %v, want %s", address, err, want)
			}
			continue
		}
		got := fmt.Sprint(cfg.Host, ":", cfg.Port)
		for _, m := range cfg.Multi {
			got += fmt.Sprint(" ", m.Host, ":", m.Port)
		}
		got = strings.TrimSuffix(fmt.Sprint(got, " ", cfg.Database, " ", cfg.SSLMode, " ", cfg.Password, " ", cfg.Runtime), "map[]")
		if got = strings.Join(strings.Fields(got), " "); got != want {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}

// forwardTo returns a loopback address that leads to the socket of a server, which has no TLS.
func forwardTo(t *testing.T, server *pg.Server) string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			if out, err := net.Dial("unix", filepath.Join(server.Folder, ".s.PGSQL.5432")); err == nil {
				t.Cleanup(func() { in.Close(); out.Close() })
				go func() { io.Copy(in, out); in.Close() }()
				go func() { io.Copy(out, in); out.Close() }()
			}
		}
	}()
	return l.Addr().String()
}

// An interruptedWriter calls a function before its first write.
type interruptedWriter struct {
	strings.Builder
	before func()
}

func (w *interruptedWriter) Write(b []byte) (int, error) {
	if w.Len() == 0 {
		w.before()
	}
	return w.Builder.Write(b)
}

// TestExportFromPostgres exports one store from the kinds of servers and addresses that operators have.
func TestExportFromPostgres(t *testing.T) {
	server := pg.New(t)
	t.Cleanup(server.Remove)
	check(t, server.Create())
	folder, file := shortFolder(t), filepath.Join(t.TempDir(), "export")
	fillFolder(t, folder, 1000) // more than the export buffers
	runSaved(t, exitOK, "", "export", file, "--data", folder)
	runSaved(t, exitOK, "", "import", file, "--postgres", server.Address())
	want := string(must(os.ReadFile(file)))
	admin := must(sql.Open("postgres", server.Address()))
	defer admin.Close()
	exportWhile := func(t *testing.T, address, statement string) (export, log string) {
		out, said := &interruptedWriter{before: func() { must(admin.Exec(statement)) }}, new(bytes.Buffer)
		execute(t.Context(), []string{"saved", "export", "-", "--postgres", address}, out, said)
		return out.String(), said.String()
	}

	t.Run("addresses", func(t *testing.T) {
		t.Setenv("HOME", t.TempDir())
		at := forwardTo(t, server)
		for _, address := range []string{
			"postgres://vatwork@" + at + "/postgres",
			"postgres://vatwork@" + url.PathEscape(t.TempDir()) + "," + at + "/postgres?target_session_attrs=read-write&default_query_exec_mode=exec",
		} {
			if exportOf(t, "--postgres", address) != want {
				t.Errorf("%s: the export differs", address)
			}
		}
		if runSaved(t, exitFailed, "add sslmode=disable", "export", "-", "--postgres", "postgres://vatwork@"+at+"/postgres?sslmode=require") == want {
			t.Error("the export has succeeded without TLS")
		}
	})
	t.Run("timeouts", func(t *testing.T) {
		address := server.Address() + " idle_in_transaction_session_timeout=1000"
		if admin.QueryRow("SHOW transaction_timeout").Scan(new(string)) == nil { // PostgreSQL 17
			address += " transaction_timeout=1200"
		}
		if export, log := exportWhile(t, address, "SELECT pg_sleep(1.5)"); export != want {
			t.Errorf("the export differs: %s", log)
		}
	})
	t.Run("terminated", func(t *testing.T) {
		_, log := exportWhile(t, server.Address(), "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE state = 'idle in transaction'")
		if !strings.Contains(log, "the connection to the database was closed") {
			t.Errorf("the command says %q", log)
		}
	})
	t.Run("standby", func(t *testing.T) {
		standby := pg.New(t)
		t.Cleanup(standby.Remove)
		check(t, standby.Run("pg_basebackup", "-h", server.Folder, "-U", "vatwork", "-D", standby.Data(), "-R", "-c", "fast", "--no-sync"))
		check(t, standby.Start())
		if runSaved(t, exitOK, "may lack the latest writes", "export", "-", "--postgres", standby.Address()) != want {
			t.Error("the export differs")
		}
		runSaved(t, exitFailed, "the server is a replica", "import", file, "--postgres", standby.Address())
		runSaved(t, exitFailed, "the server is a replica", "remove-kind", "room", "--postgres", standby.Address())
	})
}

// TestReadOnlyTempDir runs the commands that need temporary files as in a pod, where only the data directory is writable.
func TestReadOnlyTempDir(t *testing.T) {
	from, to, missing := shortFolder(t), filepath.Join(shortFolder(t), "new"), filepath.Join(t.TempDir(), "missing")
	fillFolder(t, from, 3)
	export := exportOf(t, "--data", from)
	inPod := func(data string, args ...string) error {
		t.Setenv("TMPDIR", missing)
		t.Setenv("VATNODE_DATA", data)
		root := newRoot()
		root.SetIn(strings.NewReader(export))
		root.SetErr(io.Discard)
		root.SetArgs(args)
		return root.ExecuteContext(t.Context())
	}
	check(t, inPod(to, "saved", "import", "-"))
	if exportOf(t, "--data", to) != export {
		t.Error("the exports differ")
	}
	check(t, inPod("", "saved", "remove-kind", "room", "--data", to))
	if left := must(filepath.Glob(filepath.Join(to, "*.tmp"))); len(left) > 0 {
		t.Errorf("temporary files remain: %q", left)
	}
	if err := inPod("", "demo"); err == nil || !strings.Contains(err.Error(), "set TMPDIR") {
		t.Errorf("without a data directory: %v", err)
	}
}
