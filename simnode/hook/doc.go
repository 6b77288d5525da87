// Package hook defines the calls that a simulated node makes around each statement and commit.
// Fill in a [Set] and pass it to [github.com/anywriter/anywriter/simnode.Sim.Intercept]:
//
//	undo := sim.Intercept(hook.Set{
//		Before: func(_ context.Context, s hook.Statement) hook.Action {
//			if strings.HasPrefix(s.SQL, "delete") {
//				return hook.Action{Code: "40001"}
//			}
//			return hook.Action{}
//		},
//	})
//	defer undo()
//
// A function observes a [Statement] or a [Commit], and can return an [Action] that makes it fail.
// The simulator's statement faults, the log of package simtest and package explore all use these
// calls. Use them directly when none of those does what you need. Without a Set, each call site
// costs one atomic load and no allocation.
//
// A Set applies to all nodes, and to sessions that are already open. Its functions may call
// Intercept and undo. They can inspect the cluster with
// [github.com/anywriter/anywriter/simnode.Sim.Locks] and
// [github.com/anywriter/anywriter/simnode.Sim.Dump]. To tell several
// programs apart, whatever their drivers, give each a listener and pass its connections to
// Node.Serve with a name, which becomes [Session.Client].
//
// # Faults inside a hook
//
// A function may inject any fault, also into its own node. Node.Kill in BeforeCommit loses the
// transaction, and in AfterCommit only its response. Kill, Drain and Sim.Close then return without
// waiting for the sessions, and the hook's own session ends when the function returns. Don't pass
// the hook's context to Sim.Failover or Sim.RemoveNode, because it ends with that session.
//
// # Order of the calls
//
// The calls depend on what the client sends:
//
//   - A Query that writes, in autocommit: Arrive, Before, BeforeCommit, AfterCommit, After, Idle.
//   - Parse, Bind, Execute and Sync of the same statement: Arrive, Arrive, Before, After,
//     BeforeCommit, AfterCommit, Idle.
//   - A Parse or Bind that fails, then Sync: Arrive for each, After, Idle.
//   - An empty Query, such as a ping: Arrive, After, Idle.
//   - A statement that the server skips after an error in its batch: none.
//   - A statement that an Action cuts before it runs: Arrive, Before, After, Idle, Close.
//
// At a Flush, Idle reports [InTransaction] while an implicit transaction is open.
//
// anywriter's driver sends an empty statement after an Exec without arguments that returns rows in a transaction,
// or that has over 64 KiB. With commit_fence=xid it also sends one after the query for the transaction's ID.
//
// # Cuts
//
// With [CutBefore] and [CutAfter] the client gets nothing of the statement's result. With
// [CutWithin] it gets the first Action.Rows rows of the first result. It never gets the end of the
// result, even if the result has fewer rows. The header line of a COPY counts as a row. A cut at a
// commit hides the last statement's result, except for what a Flush or a full buffer has sent.
//
// Action.CutMode says how the connection then ends:
//
//   - [CutByReset], the default: the client reads ECONNRESET. A reset would drop the rows of
//     CutWithin, so that cut closes the connection instead.
//   - [CutByClose]: the client reads EOF. The node discards further input until the client closes
//     or has sent nothing for 200 ms, for at most 5 s, so a client can finish writing its pipeline.
//   - [CutByShutdown]: the client gets the buffered responses to earlier messages, such as
//     BindComplete, and the FATAL error 57P01. The connection then ends as with CutByClose.
//     Result.Code doesn't report that error.
//
// The rest of a batch runs up to its Sync. If the client waits after a Flush, the Flush counts as
// that Sync. The client notices a cut only after Close, so the session's locks are free when the
// client reconnects.
//
// # In front of a PostgreSQL server
//
// With simnode's Config.Postgres the same calls come in the same order, with these differences:
//
//   - Set.Detailed, Set.Wait, Action.AsOf and Commit.LSN are not available.
//   - Before it calls Arrive or Before, the node waits for the responses to all earlier messages,
//     so a pipeline runs one message at a time. Before is also called for a Query with a syntax
//     error.
//   - If BeforeCommit or AfterCommit is set, the node wraps each autocommit statement in BEGIN and
//     COMMIT. The other functions don't cause that.
//   - Before it calls Close, the node waits up to 5 s for the backend to exit. If no Set has Close,
//     a client may notice a cut before its locks are free.
//   - Statement.Args returns text parameters as the client sent them. It returns a binary parameter
//     in hexadecimal, unless the type is built in and the client has named the type or described
//     the statement. A Bind above 1 MiB has no Args.
//   - Result.Sample has text values as the server sent them, in the session's DateStyle and
//     TimeZone. A binary value of a type that isn't built in is hexadecimal. If the client has
//     described neither the statement nor the portal, Columns is nil and every binary value is
//     hexadecimal. A value beyond the first 16 KiB of a row is "…". A Bind above 1 MiB has no sample.
//   - Result.OneSnapshot is inferred from the client's statements and startup message. The node
//     doesn't see a default of the server, the database or the role.
//   - Sim.Locks leaves out the server's other clients, and doesn't report a session that waits only
//     for them.
//   - Sim.Locks and Sim.Dump share one connection to the server, which Sim.Close closes. Locks takes
//     one round trip, and Dump takes two.
package hook
