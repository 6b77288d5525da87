// Package relay passes the clients of a simulated node on to a real PostgreSQL server,
// which stands for the cluster's shared storage.
//
// Each client has a session of its own on the server, which also authenticates it. What
// both sides send goes through unchanged, with these exceptions: SHOW of the simulator's
// settings is answered for the node, a read-only node makes its sessions read-only, a
// login tells which node it reached and offers no channel binding, the seam acts on
// statements, other runs' and the user's databases and roles are refused, and while the node
// intercepts commits, transactions that would commit by themselves are ended by relay. The
// package doesn't know the node: a Config of functions speaks for it.
//
// Open session.go first. intercept.go and follow.go make the calls of the seam, commit.go and
// series.go end transactions, guard.go and logincheck.go refuse.
//
// The guard makes three checks. After each login it asks for current_database(), because a pooler's
// alias can lead to any database. It checks a command that names a database or a role before sending
// it. And it checks the shared catalogs before a commit that may have changed them in another way, as
// by a DO block, REASSIGN OWNED, a grant of a role, a function or a direct write. So a block or a
// procedure with such a command can't commit by itself (2D000).
//
// While a commit fault is set, or a fault may keep nodes from voting, each autocommit statement is
// wrapped in BEGIN and COMMIT. That costs round trips, and a pipeline then runs one Sync at a time.
//
// Wrapping every statement would cost those round trips always. A trigger on the server would need a
// superuser, and would change the schema under test. The wrapping doesn't cover a COPY that is sent by
// the extended protocol together with other statements. A statement that can't run in a transaction
// is judged before it runs.
//
// The server authenticates the client, because a node that logged in on its behalf would give out the
// server's data without a password. A session sleeps while it waits: polling the sockets would save
// some microseconds, but would take a core from the program under test.
package relay
