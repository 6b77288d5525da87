// Package exchange sends one statement on one server connection and reads the response.
//
// It owns the prepared statements of a connection, the choice of protocol, the commands that
// share a flush with the statement (BEGIN, the commit fence's row, COMMIT), and the record of
// how far an attempt got. It never picks a node, decides an outcome or retries a statement;
// it only describes a failed attempt to package decision. Open exchange.go first, then
// send.go, read.go and commit.go. guard.go runs a read in a read-only transaction, and raw.go
// follows the calls that the application makes on the connection itself.
//
// Where to look:
//
//   - send.go (sendBundled): which messages are sent together
//   - literal.go: an Exec without arguments
//   - batch.go, request.go: batches and COPY
//   - package argmemo: why a retry doesn't ask a Valuer again
//   - reset.go: how a session is cleaned for its next user
//   - loginsettings.go, unreportedsettings.go: which settings a reset restores behind a pooler
//   - rawuse.go: whether prepared statements survive the application's own calls
//   - setup.go: a wrapper's settings
//   - pgpool.go: what changes behind Pgpool-II in its replication modes
//   - standbyread.go: a read that may have failed only on a standby of Pgpool-II
//   - exchange.go (mayArriveLate): whether a cut connection gets a FIN or an RST, by Abort in package socket
//   - grace.go: which calls outlast their context with cancel_grace
//   - read.go (forgetFailed), package stmtlife: how long a statement stays prepared on the server
//   - poolernames.go in package prepared: when a statement has a name behind a pooler
//   - package topology's comment: the table of the predicates about poolers
package exchange
