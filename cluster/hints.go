package cluster

import (
	"context"
	"fmt"

	"github.com/anywriter/anywriter/cluster/internal/causal"
)

// hints are the options that the caller has set on an operation's context.
type hints struct {
	node       string
	key        string
	token      *causal.Mark
	idempotent bool
	readOnly   bool
	commit     bool
}

type hintsKey struct{}

// noHints is what hintsOf returns for a context without hints.
var noHints hints

// hintsOf returns the hints of a context, which the caller must not change.
func hintsOf(ctx context.Context) *hints {
	if h, ok := ctx.Value(hintsKey{}).(*hints); ok {
		return h
	}
	return &noHints
}

// WithNode returns a context that sends an operation to the node with the given address, written as
// in the DSN. The operation fails if that node can't take it, or if no node has the address.
//
// The hint applies when the driver takes a server connection: for a single statement, for the first
// statement of a session such as a sql.Conn, and for the first statement of a transaction that is
// begun with the context. It has no effect on the later statements of a transaction or session.
//
// WithNode overrides some of the usual routing rules:
//   - A read may go to a node that takes no writes, whatever read_from says.
//   - The node may exceed max_lag, or be a subscriber of logical replication, even for a write.
//   - If several working addresses lead to the same server, any of them selects that server. The
//     operation then connects through the address that the pool uses for the server.
func WithNode(ctx context.Context, addr string) context.Context {
	h := *hintsOf(ctx)
	h.node = addr
	return context.WithValue(ctx, hintsKey{}, &h)
}

// WithKey names the data that an operation changes, for example "account/42". Two operations
// that change the same row should have the same key. The empty string is no key.
//
// Operations with the same key go to the same node while that node is up and not overloaded. This
// holds for every balancer, and for all clients that list the nodes by the same addresses. That
// node then detects a conflict early, whereas a conflict between two nodes is detected only at
// COMMIT.
//
// Like [WithNode], which takes precedence, the key applies when the driver takes a server
// connection: for a single statement, or for the first statement of a session or of a transaction
// that is begun with the context.
//
// A key moves to another node while its usual node is failing, has just recovered, is much slower
// than it was, or is overloaded. A node is overloaded if it has more than 1.25 times the average
// number of operations in flight, and at least four. Except on an asynchronous mesh, a key also
// leaves a node on which all its operations fail with conflicts. On multimaster all writes go to
// one node whatever their key, unless the setting balancer is given. So does all work on a mesh,
// unless max_writers is above 1.
//
// Within one client, operations with the same key also run one at a time, in order of arrival. Each
// operation waits for its turn, and then holds the key:
//   - An autocommit statement holds it from the choice of a node until its last attempt has ended
//     and its rows are read or closed.
//   - A transaction holds it from its first statement to the end of COMMIT or ROLLBACK.
//   - RunTx holds it during all its attempts. The wait for the turn doesn't count towards
//     AttemptTimeout.
//
// A statement with [WithReadOnly] and a read-only transaction don't wait, because they change
// nothing. Neither does sql.Conn.Raw.
//
// A waiting operation holds no server connection, and stops waiting when its context ends. If the
// queue is full (see key_queue), or the context's deadline would pass before the operation's
// turn, the error is a [*KeyQueueError] in an [*OpError] whose outcome is [NotSent].
//
// Inside a transaction WithKey has no effect. While RunTx holds a key, operations that use the
// context of its function don't wait for any key.
//
// Code inside a transaction of BeginTx with a key must not wait for another operation with the same
// key. That would be a deadlock, because the other operation waits until the transaction ends.
func WithKey(ctx context.Context, key string) context.Context {
	h := *hintsOf(ctx)
	h.key = key
	return context.WithValue(ctx, hintsKey{}, &h)
}

// WithIdempotent declares that running an autocommit statement twice does no harm. The driver
// then retries the statement even if it may already have taken effect. The hint has no effect
// on the statements of a transaction.
//
// For a CopyFrom inside RunTx or [Retry], it declares that each call of the function reads all
// the rows anew, so that the function may be called again. Given to RunTx or Retry itself, it also
// applies to every autocommit statement of the function, so prefer [RetryOptions.RereadsInput].
func WithIdempotent(ctx context.Context) context.Context {
	h := *hintsOf(ctx)
	h.idempotent = true
	return context.WithValue(ctx, hintsKey{}, &h)
}

func isIdempotent(ctx context.Context) bool { return hintsOf(ctx).idempotent }

// WithReadOnly declares that a statement changes nothing, although its text doesn't show that. An
// example is a SELECT that calls one of the application's functions. The driver then retries the
// statement and routes it by read_from, like any other read. If the text contains INSERT, UPDATE,
// DELETE, MERGE or INTO, a lost response still gives an unknown outcome, as for any write.
//
// Without WithReadOnly, a text that looks like a read may still write, through a view for example.
// So if the response to such a statement is lost, the driver retries the statement in a read-only
// transaction. If the server then refuses a write, the first attempt may have written, and the
// driver reports an unknown outcome.
//
// A text such as "select log($1, $2)" may also call an application function that has the name of a
// built-in function. If its response is lost and no retry succeeds, the driver looks in the system
// catalog for a function of that name that is in another schema and isn't immutable. If there is
// such a function, the outcome is unknown. The driver makes the same check if the response to
// COMMIT is lost in a transaction with such a call. If no node is available for the check:
//   - The outcome of the transaction is unknown.
//   - For a single statement, the driver uses the result of its last check. If there was no earlier
//     check, the outcome is unknown, unless the context has ended.
//
// The commit fence doesn't cover a statement with such a call. Qualify the function's name to avoid
// the doubt: pg_catalog.log is a read, and public.log is a write.
func WithReadOnly(ctx context.Context) context.Context {
	h := *hintsOf(ctx)
	h.readOnly = true
	return context.WithValue(ctx, hintsKey{}, &h)
}

// WithCommit declares that a statement is the last one of its transaction. The driver sends
// COMMIT with the statement, which saves a round trip. If the statement fails, the server skips
// the COMMIT.
//
// The caller must still call Commit, which reports the server's response. No other statement may
// run in the transaction, and Rollback fails if the commit has succeeded. If the context of a
// sql.Tx ends between the statement and Commit, database/sql returns the context's error or
// sql.ErrTxDone although the transaction has been committed. RunTx returns nil in that case.
//
// The hint has no effect in these cases:
//   - outside a transaction;
//   - on a text of several commands;
//   - with default_query_exec_mode=simple_protocol;
//   - with commit_fence=xid on a transaction's first write, because the fence needs the response to
//     that write;
//   - on Aurora DSQL in a transaction that the commit fence covers, because the fence needs the
//     number of changed rows.
func WithCommit(ctx context.Context) context.Context {
	h := *hintsOf(ctx)
	h.commit = true
	return context.WithValue(ctx, hintsKey{}, &h)
}

// WithCausality gives read-your-writes on nodes that lag. An operation in this context
// sees every write that was made with the same token and had returned before it began,
// and adds its own writes to the token. A token on the context that begins a
// transaction applies to the whole transaction. A nil token switches the guarantee off.
//
// If the chosen node doesn't have the token's writes yet, the operation moves to another node or
// waits. It waits for at most acquire_timeout, or 1 s if that setting is unset, even if its
// deadline is later. It then fails with [ErrBehind]. On a kind of server that can't give the
// guarantee, the operation fails with [ErrNoCausality]. With either error, the statement wasn't
// sent.
//
// Aurora reports no position in its log, so on Aurora the operation must run on the writer. It
// fails at once with ErrNoCausality if it can't leave a replica, or if no listed node has been a
// writer. The same holds for any server that refuses PostgreSQL's WAL functions, except that the
// operation doesn't wait for a writer that is down.
//
// Before an operation, the driver queries the node's replication position, unless an earlier query
// on the same connection has shown that the node has the token's writes. Behind a pooler the driver
// queries before every operation, and each address of the pooler must lead to a single server. A
// hedged read goes only to a second node that has the writes.
//
// The guarantee has these limits:
//   - A failover that loses commits also loses a token's writes. [Explanation.Limits] names such
//     cases.
//   - A transaction is checked once, before its first statement, because a later check can't
//     change its snapshot.
//   - Reads don't change a token. So one read may see another client's write, and a later read on
//     another node may miss that write.
//   - A statement that looks like a read is added to the token if the server reports that it wrote.
//     In a batch or with simple_protocol the server can't report that, so every read is added to
//     the token unless it runs on a standby.
//   - A write of unknown outcome is covered if it is committed before the token's next use.
//   - Writes on the underlying *pgx.Conn are added to a token only when the session is released.
//     They are added to the last token that the session used before the program took the *pgx.Conn.
//   - After a promotion, a standby counts as behind until its control file shows the new
//     timeline, at its next restartpoint at the latest.
//   - The position in a token may include other sessions' records that the primary hasn't flushed.
//     On a nearly idle primary, standbys can therefore count as behind for some seconds.
func WithCausality(ctx context.Context, token *Token) context.Context {
	h := *hintsOf(ctx)
	h.token = nil
	if token != nil {
		h.token = &token.mark
	}
	return context.WithValue(ctx, hintsKey{}, &h)
}

var (
	// ErrBehind means that an operation with [WithCausality] timed out waiting for replication:
	// none of the nodes that it may use received the token's writes in time.
	ErrBehind = causal.ErrBehind
	// ErrNoCausality means that [WithCausality] can't work, because the servers can't tell whether
	// a node has received a write.
	ErrNoCausality = causal.ErrUnsupported
	// ErrForeignToken means that a [Token] was used with another cluster than the cluster whose
	// writes it records.
	ErrForeignToken = causal.ErrForeign
)

// Token records the writes of one user on one cluster, so that [WithCausality] can make later
// operations see them. The zero value has recorded no writes. A Token is safe for concurrent use,
// and must not be copied after its first use.
//
// A token's text has the form v1.CLUSTER.TIMELINE.LSN, with hexadecimal numbers. The text ends in
// ".u" if the log position of a write is unknown, as after a lost connection. The next operation
// then uses the current end of the log as that position.
//
// A forged token can send the reads that use it to the primary, or make them wait. Another cluster
// refuses the token with [ErrForeignToken].
type Token struct {
	mark causal.Mark
}

// String returns the token as at most 47 letters, digits and dots, fit for a cookie or a
// header. The text is neither secret nor signed.
func (t *Token) String() string { return t.state().String() }

// MarshalText returns what String does.
func (t *Token) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText replaces the token by one that MarshalText has written, in any process.
// The empty text is the zero Token. After an error the token is unchanged.
func (t *Token) UnmarshalText(text []byte) error {
	state, err := causal.Parse(string(text))
	if err != nil {
		return fmt.Errorf("anywriter: invalid causality token: %w", err)
	}
	t.mark.Store(state)
	return nil
}

// Merge adds the writes that other has recorded to t. other may be nil. Merge returns
// [ErrForeignToken] if the two tokens belong to different clusters.
func (t *Token) Merge(other *Token) error { return t.mark.Add(other.state()) }

func (t *Token) state() causal.State {
	if t == nil {
		return causal.State{}
	}
	return t.mark.Load()
}
