// Package postgres stores saved references and durable objects in PostgreSQL, so that several nodes can serve them:
//
//	pool, err := sql.Open("pgx", "postgres://chat@db1.example.com,db2.example.com/chat?target_session_attrs=read-write&connect_timeout=2")
//	if err != nil { … }
//	shared := postgres.New(pool, postgres.Options{})
//	_, err = saved.Serve(ctx, node, saved.ServeOptions{Shared: shared}, saved.Implement(rooms, chat.RoomMethods, openRoom))
//
// It supports PostgreSQL 12 or later with any database/sql driver. Import one yourself, such as
// github.com/jackc/pgx/v5/stdlib or github.com/lib/pq.
//
// # Node failover
//
// Run the same program on each machine. Durable objects are sharded across all nodes (see saved.Serve). Saved
// references have one host, while the other nodes wait in saved.Open as standbys. A standby takes over immediately when
// the host stops, or after Options.Takeover if the host crashes or hangs.
//
// If a standby is stopped while it waits, Open returns an error that wraps context.Canceled. Treat that as a normal
// exit:
//
//	if err := run(ctx); err != nil && !errors.Is(err, context.Canceled) {
//		log.Fatal(err)
//	}
//
// # Fencing
//
// An unresponsive host may still be running. Two mechanisms keep it from corrupting data:
//   - Every write checks in the same statement that no other node has taken over, so late writes have no effect.
//   - The host holds a lease. If it can't renew the lease, it stops before another node can start: calls fail as
//     disconnected, even if their methods have returned, and the contexts of running methods are canceled.
//
// Other side effects, such as file writes, aren't fenced, so methods must respect their contexts. Clocks don't need to
// be synchronized, but their rates must be within 10% of each other.
//
// # Database failover
//
// Set target_session_attrs=read-write whenever the address can lead to a replica, even briefly, so that the driver
// finds the primary. Set connect_timeout too, or the driver waits for minutes on a dead host before it tries the next
// one. Calls fail or wait until there is a primary.
//
// After a restart, failover or restore, the database may be missing acknowledged writes. Nodes detect this before their
// next write and reload their objects. That includes switching to a copy of the database, and restoring only one of the
// tables, with pg_restore --clean or after TRUNCATE. VACUUM FULL also causes a reload, but no rebuild of indexes. To
// restore while nodes are running, use --single-transaction, or calls see empty tables meanwhile. Stop the nodes before you
// change entries with DELETE, UPDATE or INSERT.
//
// # Timeouts
//
// At startup, a node waits ten seconds for the server, but fails immediately on a wrong password or a missing privilege.
// A read or write also waits ten seconds, plus one per MiB that it writes, while rebalancing waits only ten seconds for a
// write. Options.Takeover replaces these ten seconds of waiting for the server.
//
// # Vacuum
//
// Each node updates its row in vatwork_stores about four times a second, and each write leaves an old row in
// vatwork_entries. An open transaction anywhere in the database, such as a report, pg_dump or "vatnode saved export",
// keeps vacuum from removing these, so renewals, reminders, messages and queries get slower until it ends. Set
// idle_in_transaction_session_timeout, and run long reports on a replica without hot_standby_feedback. An export from a
// standby needs that setting on. It may lack the latest writes, so ask for it with target_session_attrs=standby or
// [Options.SnapshotReplica].
//
// After a transaction of hours, VACUUM FULL vatwork_stores shrinks that small table in a moment. VACUUM FULL
// vatwork_entries blocks all calls and queries while it runs.
//
// # Sharing a pool
//
// Give the store its own pool if you can. In a shared one, the program's queries can take all connections, so that the
// node can't renew its lease, and logs that the pool is exhausted. Session settings such as search_path apply to the
// store, too.
//
// The store never reads or writes inside the program's transactions. If it gets a connection on which a BEGIN statement
// has left one open, it logs a warning, and waits up to 0.7 seconds for the transaction to end or fail, or a quarter of
// Options.Takeover if that is less. Then it rolls back, and the program's later statements commit one by one. If a lib/pq pool is
// limited to one connection, the wait is unlimited. In a larger pool, the store's own statements can still make one of the
// program's run on another connection, so use BeginTx. Its transactions, and those on a sql.Conn that the program still holds,
// are unaffected.
//
// The check needs no round trip with lib/pq or pgx v5, even inside a wrapper that keeps the driver.Conn in a field. With other
// drivers, it adds one or two round trips to each read and write.
//
// # Connection poolers
//
// Nodes work behind PgBouncer in any mode. Export, import and remove-kind read in one transaction, so in statement mode
// they need the server's own address: vatnode saved export FILE --postgres ADDRESS.
//
// lib/pq needs no configuration. Other drivers must send each statement together with its arguments, or it may run with
// another client's arguments:
//   - For pgx, add default_query_exec_mode=exec to the address.
//   - For lib/pq wrapped in another driver, such as a tracing driver, add binary_parameters=yes.
//
// # Durability
//
// Acknowledged changes are on disk on the primary and its synchronous standbys, regardless of synchronous_commit. Any
// replica that can be promoted must be listed in synchronous_standby_names. A server with fsync = off is refused unless
// Options.AllowFsyncOff is set.
//
// pg_cancel_backend interrupts the wait for a standby, and the server then reports success. Writes that take more than
// 100 ms are therefore confirmed with a second commit. A tool that cancels statements sooner than that can defeat this
// check.
//
// # Privileges
//
// The first node creates two tables, vatwork_stores and vatwork_entries. If its role doesn't own the database, grant it
// the privilege to do so:
//
//	GRANT USAGE, CREATE ON SCHEMA public TO chat;
//
// If another role has created the tables, grant access to them:
//
//	GRANT SELECT, INSERT, UPDATE, DELETE ON vatwork_stores, vatwork_entries TO chat;
//
// A node that can create tables also creates the functions vatwork_write_5 and vatwork_read_1, whose query plans the server
// caches. Nodes work without them, but their statements are planned each time unless the driver prepares them, as pgx does.
// The same goes for two more functions that a node with indexes creates. Indexes need no further tables or privileges.
//
// Nodes find the tables through search_path, so untrusted roles must not be able to create tables in those schemas.
// Nodes call a function only if it is in the tables' schema and is owned by their own role or the tables' owner.
//
// The tables contain the objects' state and the store's private key. Read access doesn't reveal any URIs, but it does
// allow running a node that collects them from callers. With lib/pq, the server's log also contains the data of failed
// writes.
package postgres
