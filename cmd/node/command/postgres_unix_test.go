//go:build unix

package command

import (
	"bytes"
	"database/sql"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "github.com/lib/pq"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/pg"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/postgres"
)

// forwardTo returns a loopback address that leads to the socket of a server, which has no TLS.
func forwardTo(t *testing.T, server *pg.Server) string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			if out, err := net.Dial("unix", filepath.Join(server.Folder, ".s.PGSQL.5432")); err == nil {
				t.Cleanup(func() { in.Close(); out.Close() })
				go func() { io.Copy(in, out); in.Close() }()
				go func() { io.Copy(out, in); out.(*net.UnixConn).CloseWrite() }() // The server's last message may be unread.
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
	longtests.Extra(t)
	longtests.Slow(t)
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

	t.Run("a node of a shared store", func(t *testing.T) { // A kind without objects is no sign of another store, nor is a store without references.
		db := postgres.New(admin, postgres.Options{Store: "shared", Takeover: time.Minute})
		other := must(openHouse(t, shortFolder(t), db, "room")).nodes.Start("other")
		must(saved.Serve(t.Context(), other, saved.ServeOptions{Shared: db}, storedRooms("room", nil)))
		check(t, saved.RevokeLink(t.Context(), other, must(saved.SaveLink(t.Context(), other, "room", "a")))) // The node now knows the host's names.
		var log bytes.Buffer
		if code := execute(t.Context(), []string{"saved", "export", "-", "--data", other.Data()}, io.Discard, &log); code != exitOK || strings.Contains(log.String(), "has none") {
			t.Errorf("exit code %d:\n%s", code, &log)
		}
	})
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
		if runSaved(t, exitFailed, "server refused TLS", "export", "-", "--postgres", "postgres://vatwork@"+at+"/postgres?sslmode=require") == want {
			t.Error("the export has succeeded without TLS")
		}
	})
	t.Run("names its target", func(t *testing.T) {
		says := `using the store "other" in the database "postgres" at ` + server.Folder
		runSaved(t, exitOK, says, "import", file, "--postgres", server.Address(), "--store", "other")
		runSaved(t, exitOK, says, "remove-kind", "room", "--postgres", server.Address(), "--store", "other")
		runSaved(t, exitOK, "using the store in "+folder, "remove-kind", "room", "--data", folder)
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
		if _, err := admin.Exec("SELECT pg_terminate_backend(0, 1)"); err != nil {
			t.Skip("needs PostgreSQL 14: ", err)
		}
		// This waits until the backend has exited. On a Unix socket, the next write then fails before the reason is read.
		const terminate = "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE state = 'idle in transaction'"
		for address, want := range map[string]string{
			"postgres://vatwork@" + forwardTo(t, server) + "/postgres": "terminating connection due to administrator command",
			server.Address(): "the log of the server or pooler says why",
		} {
			if _, log := exportWhile(t, address, terminate); !strings.Contains(log, want) {
				t.Errorf("%s: the command says %q, want %q", address, log, want)
			}
		}
	})
	t.Run("standby", func(t *testing.T) {
		standby := pg.New(t)
		t.Cleanup(standby.Remove)
		check(t, standby.Run("pg_basebackup", "-h", server.Folder, "-U", "vatwork", "-D", standby.Data(), "-R", "-c", "fast", "--no-sync"))
		check(t, standby.Start())
		runSaved(t, exitFailed, "target_session_attrs=standby", "export", "-", "--postgres", standby.Address())
		if runSaved(t, exitOK, "may lack the latest writes", "export", "-", "--postgres", standby.Address()+" target_session_attrs=standby") != want {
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
