package command

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3/exc"
	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/saved/archive"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/postgres"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// A storeCommand works on a whole store: that of a running node, of a data folder, or in PostgreSQL.
type storeCommand struct {
	*query
	archive.Options
	address, name string // of --postgres and --store
	isReadOnly    bool
	in            io.Reader
}

const aboutStores = `

--data is a node's data directory. The command uses the node's store if it is running, and the directory's files
otherwise. --postgres and --store access a PostgreSQL store directly, at a URL or a list of key=value. Pass the password
in PGPASSWORD.`

func (x *storeCommand) command(cmd *cobra.Command, run func(context.Context, database.Archive, string) error) *cobra.Command {
	cmd.Long += aboutStores
	cmd.Args, cmd.PreRunE = positional, checkTimes
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		x.query, x.in = queryOf(cmd), cmd.InOrStdin()
		x.Progress = x.progress()
		use := func(ctx context.Context, store database.Archive) error { return plain(run(ctx, store, args[0])) }
		switch {
		case x.address != "" && cmd.Flags().Changed("data"), x.address == "" && x.data == "":
			return errors.New("give either --data, a node's data directory, or --postgres, the address of a database")
		case x.address == "" && cmd.Flags().Changed("store"):
			return errors.New("--store is for --postgres: a node knows its store")
		case x.address != "":
			return failed(x.withPostgres(cmd.Context(), use))
		}
		return x.withFolder(cmd.Context(), use)
	}
	cmd.Flags().String("data", "", "data directory of a running or stopped node")
	cmd.Flags().Duration("timeout", 10*time.Second, "how long to wait for a running node to accept the command")
	cmd.Flags().StringVar(&x.address, "postgres", "", "address of a database, as in postgres://chat@db.example.com/chat")
	cmd.Flags().StringVar(&x.name, "store", "saved", "the program's postgres.Options.Store")
	return cmd
}

func (x *storeCommand) withPostgres(ctx context.Context, use func(context.Context, database.Archive) error) error {
	pool, err := openPostgres(x.address, func(database string) {
		fmt.Fprintf(x.log, "vatnode: using the store %q in %s\n", x.name, database)
	})
	if err != nil {
		return err
	}
	defer pool.Close()
	// The nodes decide whether they accept a server without fsync.
	db := postgres.New(pool, postgres.Options{
		Store: x.name, AllowFsyncOff: true, SnapshotReplica: x.isReadOnly && choosesServer(x.address),
		Logger: slog.New(slog.NewTextHandler(x.log, nil)),
	})
	if !x.isReadOnly {
		if isInUse, err := db.IsInUse(ctx); err != nil {
			return err
		} else if isInUse {
			return fmt.Errorf("nodes use the store %q: stop them, or give --data of one of them instead of --postgres", x.name)
		}
	}
	return use(ctx, db)
}

func (x *storeCommand) withFolder(ctx context.Context, use func(context.Context, database.Archive) error) error {
	err := x.connect(ctx, func(ctx context.Context) (err error) {
		var store archive.Remote
		for name, to := range map[string]*ref.Ref{archive.ObjectsName: &store.Objects, archive.ReferencesName: &store.References} {
			exposed := x.node.Exposed(ctx, name)
			defer exposed.Release()
			if err := exposed.Resolve(ctx); err == nil {
				*to = exposed
			} else if exc.TypeOf(err) != exc.Failed { // which means that the reference is null
				return plain(err)
			}
		}
		if !store.Objects.IsValid() && !store.References.IsValid() {
			return errors.New("this node has no store, or runs a version without this command: use another node, or stop this one")
		}
		x.IsServed = func(kind string) bool { // If the node can't tell, it is safer to refuse.
			r, err := names.Describe(ctx, x.directory, storeapi.GroupName(kind))
			return err != nil || r.State == names.Live
		}
		if !x.isReadOnly {
			x.announceStore(ctx)
		}
		return use(ctx, store)
	})
	if _, isStopped := errors.AsType[*control.NotRunningError](err); !isStopped {
		return err
	}
	folder, err := archive.OpenFolder(x.data)
	if err != nil {
		return failed(err)
	}
	if !x.isReadOnly {
		fmt.Fprintf(x.log, "vatnode: using the store in %s\n", absolute(x.data))
	}
	return failed(errors.Join(use(ctx, folder), folder.Close()))
}

// announceStore names the running node whose store a command is about to change. The environment may have chosen it.
func (q *query) announceStore(ctx context.Context) {
	status, _ := q.node.Status(ctx) // The command's own call reports a failure.
	fmt.Fprintf(q.log, "vatnode: using the store of node %s, which runs on %s\n", visible(status.Name), absolute(q.data))
}

func absolute(path string) string {
	full, _ := filepath.Abs(path)
	return cmp.Or(full, path)
}

// progress prints a line every few seconds.
func (x *storeCommand) progress() archive.Progress {
	last := time.Now()
	return func(entries int64) {
		if time.Since(last) > 2*time.Second {
			last = time.Now()
			fmt.Fprintf(x.log, "vatnode: %d entries so far\n", entries)
		}
	}
}

func (x *storeCommand) summarize(verb string, s archive.Summary) {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(s.Objects)) {
		parts = append(parts, fmt.Sprintf("%s of the kind %q", counted(s.Objects[kind], "object", "objects"), kind))
	}
	if s.References > 0 || len(parts) == 0 {
		parts = append(parts, counted(s.References, "saved reference", "saved references"))
	}
	fmt.Fprintf(x.log, "vatnode: %s %s (%s)\n", verb, strings.Join(parts, ", "), counted(s.Entries, "entry", "entries"))
}

func counted(n int64, one, several string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", several)
}

func newSavedExportCommand() *cobra.Command {
	x := &storeCommand{isReadOnly: true}
	return x.command(&cobra.Command{
		Use:   "export FILE",
		Short: "Write a snapshot of a store to a file",
		Long: `Writes a consistent snapshot of one store to FILE, or to standard output if FILE is -. It has the store's durable objects,
with their entries, reminders and events, and its saved references. Export each PostgreSQL store, and each node that has a
file. Nodes keep running. An existing FILE is replaced only if it is an earlier export and the new one succeeds. The export
contains the store's secrets, so protect it accordingly.`,
		Example: "  vatnode saved export rooms.export --data data/one",
	}, func(ctx context.Context, store database.Archive, path string) error {
		var s archive.Summary
		export := func(to io.Writer) (err error) {
			if s, err = archive.Export(ctx, store, to, x.Progress); err == nil && s.Entries == 0 && x.IsServed == nil {
				err = errors.New("the store is empty or does not exist: check --data, or --postgres and --store")
			}
			return err
		}
		var err error
		if path == "-" {
			err = export(x.out)
		} else {
			err = exportOutput.replace(path, export)
		}
		if err != nil {
			return err
		}
		x.summarize("exported", s)
		if x.IsServed != nil {
			x.warnOfOtherStores(ctx, store, s)
		}
		if s.Damaged > 0 {
			return fmt.Errorf("%d entries are damaged in the store: the export has all others, and its import needs --skip-damaged", s.Damaged)
		}
		return nil
	})
}

// warnOfOtherStores names what other nodes serve and the export lacks: it may be in a store of their own.
func (x *storeCommand) warnOfOtherStores(ctx context.Context, store database.Archive, s archive.Summary) {
	records, _ := names.List(ctx, x.directory) // The export is complete without this hint.
	status, _ := x.node.Status(ctx)
	isExported := map[string]bool{} // All nodes that publish such a name have the same store, even if it has nothing for it yet.
	for _, r := range records {
		isExported[r.Name] = isExported[r.Name] || r.State == names.Live && r.HolderName == status.Name
	}
	if s.References == 0 {
		isExported[nameOfReferences(ctx, store)] = true
	}
	for _, r := range records {
		what := "saved references"
		kind, isKind := strings.CutPrefix(r.Name, storeapi.GroupName(""))
		if isKind {
			what = fmt.Sprintf("objects of the kind %q", kind)
		}
		isLacking := isKind && s.Objects[kind] == 0 || strings.HasPrefix(r.Name, "saved/") && s.References == 0
		if isLacking && r.State == names.Live && !isExported[r.Name] {
			fmt.Fprintf(x.log, "vatnode: node %s serves %s, and the export has none: if its store is another one, export that, too\n",
				visible(r.HolderName), what)
		}
	}
}

// nameOfReferences returns the name under which a store's saved references are published, or "" if it is unknown.
func nameOfReferences(ctx context.Context, store database.Archive) string {
	for r, err := range store.Snapshot(ctx, database.References, database.References) {
		if err == nil && r.Key == diskkey.StoreKey && len(r.Value) == ed25519.SeedSize {
			return storeapi.StorePrefix + base64.RawURLEncoding.EncodeToString(ed25519.NewKeyFromSeed(r.Value).Public().(ed25519.PublicKey))
		}
	}
	return ""
}

func newSavedImportCommand() *cobra.Command {
	x := &storeCommand{}
	cmd := x.command(&cobra.Command{
		Use:   "import FILE",
		Short: "Load an export into a store",
		Long: `Imports FILE, or standard input if FILE is -, into a store that has no objects of the same kinds. The whole file is
validated first. If the import is interrupted, run it again; nodes refuse to serve those kinds until it completes.

While nodes are using the store, you can import only kinds that no node serves, and no saved references.`,
		Example: `  vatnode saved import rooms.export --postgres postgres://chat@db.example.com/chat --store rooms
  vatnode saved import rooms.export --only room --rename room=chat --data data/one`,
	}, func(ctx context.Context, store database.Archive, path string) error {
		file, remove, err := x.openSeekable(path)
		if err != nil {
			return err
		}
		defer remove()
		s, err := archive.Import(ctx, store, file, x.Options)
		if err != nil {
			return fmt.Errorf("%s: %w", path, plain(err))
		}
		if x.summarize("imported", s); s.Damaged > 0 {
			fmt.Fprintf(x.log, "vatnode: skipped %d damaged entries\n", s.Damaged)
		}
		return nil
	})
	cmd.Flags().StringSliceVar(&x.Only, "only", nil, "import only the durable objects of these `kinds`, and no saved references")
	cmd.Flags().StringToStringVar(&x.Rename, "rename", nil, "`OLD=NEW` imports a kind under another name; saved references stay valid, but feed cursors don't")
	cmd.Flags().BoolVar(&x.SkipDamaged, "skip-damaged", false, "skip entries that were corrupt at the time of the export")
	return cmd
}

// openSeekable opens a file that can be read several times. It copies a pipe to a temporary file.
func (x *storeCommand) openSeekable(path string) (_ *os.File, release func(), _ error) {
	stdin := x.in
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, nil, err
		}
		if info, err := f.Stat(); err != nil || info.Mode()&os.ModeNamedPipe == 0 {
			return f, func() { f.Close() }, nil
		}
		defer f.Close()
		stdin = f
	}
	if err := ensureTempDir(x.data); err != nil {
		return nil, nil, err
	}
	f, err := os.CreateTemp("", "import-*.tmp")
	if err != nil {
		return nil, nil, err
	}
	release = func() { f.Close(); os.Remove(f.Name()) }
	_ = os.Remove(f.Name()) // so that a crash leaves nothing behind, except on Windows
	if _, err := io.Copy(f, stdin); err != nil {
		release()
		return nil, nil, err
	}
	return f, release, nil
}

func newSavedRemoveKindCommand() *cobra.Command {
	x := &storeCommand{}
	return x.command(&cobra.Command{
		Use:   "remove-kind KIND",
		Short: "Delete all durable objects of an unused kind",
		Long: `Deletes all durable objects of a kind, with their entries, reminders and events. This can't be undone, so export first.
No node may be serving the kind. Saved references to its objects remain until they are revoked.`,
		Example: "  vatnode saved remove-kind room --data data/one",
	}, func(ctx context.Context, store database.Archive, kind string) error {
		if err := ensureTempDir(x.data); err != nil {
			return err
		}
		s, err := archive.RemoveKind(ctx, store, kind, x.Options)
		if err == nil {
			x.summarize("removed", s)
		}
		return err
	})
}
