// Package postgres keeps saved references and objects by key in PostgreSQL, so that several nodes can serve them:
//
//	pool, err := sql.Open("pgx", "postgres://chat@db1.example.com,db2.example.com/chat?target_session_attrs=read-write&connect_timeout=2")
//	if err != nil { … }
//	store, err := saved.Open(ctx, node, saved.Options{Shared: postgres.New(pool, postgres.Options{})}, rooms)
//
// It works with any database/sql driver for PostgreSQL 12 or later, and depends on none: the program imports its own driver, such as
// github.com/jackc/pgx/v5/stdlib or github.com/lib/pq.
//
// # Several nodes
//
// Start the same program on each machine. One of them hosts all objects of the store. The others wait in saved.Open. When the host stops, the
// next one takes over at once. If it crashes or stalls, the next one takes over after Options.Takeover.
//
// Objects by key are different: all nodes share them. See saved.Serve.
//
// If a node is told to stop while it waits, Open returns an error that wraps context.Canceled. This is not a failure:
//
//	if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
//		log.Fatal(err)
//	}
//
// # Fencing
//
// A host that does not answer may still be running, and continue later. It can do no harm:
//   - Each write checks, in the same statement, that no other node has taken over. So late writes change nothing. Writes of objects by key
//     share statements, which check that for each slot.
//   - The host keeps renewing its claim. If it cannot, it stops before another node may begin: calls fail as disconnected, even if their methods
//     have returned, and the contexts of running methods end.
//
// Other effects of methods, such as writes to files, are not fenced: methods must respect their contexts. The clocks of the machines need not
// agree, but must run at the same speed, within a tenth.
//
// # Failover of the database
//
// target_session_attrs=read-write makes the driver look for the server that accepts writes. Use it whenever the address
// can lead to a replica, even if only for a moment. Without connect_timeout, the driver waits for minutes for a host
// that is switched off before it tries the next one. Calls fail or wait until there is a primary.
//
// After a restart, a failover or a restore, the database may lack acknowledged writes. Nodes notice that before their
// next write, and load their objects again. Restore under running nodes only with pg_restore --single-transaction.
//
// Give the store a pool of its own if the program changes settings of its sessions, such as search_path.
//
// # Poolers
//
// Behind PgBouncer in transaction mode, lib/pq works without any setting. Other drivers must send a statement together with its arguments, or it
// may run with the arguments of another client:
//   - pgx: add default_query_exec_mode=exec to the address.
//   - lib/pq wrapped in another driver, for example for tracing: add binary_parameters=yes.
//
// # Durability
//
// Acknowledged changes are on the disks of the server and of its synchronous standbys, whatever synchronous_commit says.
// If replicas may take the place of the server, synchronous_standby_names must name them. A server with fsync = off is
// refused, unless Options.AllowFsyncOff is set.
//
// pg_cancel_backend ends the wait for a standby, and the server then reports success. So a write that took more than
// 100 ms is confirmed by another commit. A tool that cancels statements sooner than that can defeat this.
//
// # Rights
//
// The first node creates two tables, vatwork_stores and vatwork_entries. If its user may not do that, an administrator of the database can run
//
//	GRANT USAGE, CREATE ON SCHEMA public TO chat;
//
// If another user has created the tables:
//
//	GRANT SELECT, INSERT, UPDATE, DELETE ON vatwork_stores, vatwork_entries TO chat;
//
// A node that may create tables also creates the function vatwork_write_2, because the server keeps the plans of functions. Without the function,
// writes work all the same, but the server plans each one, unless the driver prepares statements, as pgx does.
//
// Nodes find the tables by search_path, so no untrusted role may create tables in its schemas. They only call a function
// that is in the tables' schema, and belongs to their own user or to the tables' owner.
//
// The tables have the recipes, and the private key of the store. Anyone who can read them cannot restore references, but can run a node that
// collects the secrets of others. With lib/pq, the log of the server also has the recipes of writes that failed.
package postgres
