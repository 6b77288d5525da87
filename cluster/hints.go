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

// WithNode sends an operation to the node with an address, written as in the DSN. If that node
// can't take the operation, or no node has the address, the operation fails. A read may go to a
// node that takes no writes, whatever read_from says. If several working addresses lead to one server,
// each of them names that server, and the operation runs through the one that the pool uses.
// The node may be one that exceeds max_lag, or a logical subscriber, also for a write.
//
// The hint chooses the node on which a checkout begins. On the context that begins a transaction
// it applies to the first statement. Inside a transaction, or in a session that has already run a
// statement, it has no effect.
func WithNode(ctx context.Context, addr string) context.Context {
	h := *hintsOf(ctx)
	h.node = addr
	return context.WithValue(ctx, hintsKey{}, &h)
}

// WithKey names the data that an operation changes, for example "account/42". Two operations
// that change the same row should have the same key. The empty string is no key.
//
// Operations with the same key go to the same node while that node is up and not overloaded.
// This holds for every balancer, and for all clients that list the nodes by the same addresses.
// Conflicts then show early on that node, and not at COMMIT between nodes. Like [WithNode], which
// takes precedence, the key chooses the node on which a checkout begins. On the context that
// begins a transaction it applies to the first statement.
//
// A key moves to another node while its own node is failing, in slow start, much slower than it was, or
// overloaded. Overloaded means more than 1.25 times the average number of operations in flight, and
// at least four. Except on a mesh, a key also leaves a node that answers its work with nothing but
// conflicts. On multimaster all writes go to one node whatever their key, unless a balancer is named.
//
// Within one client, operations with the same key also run one at a time, in order of arrival:
//   - an autocommit statement from the search for a node to the end of its last attempt, and
//     until its rows are read or closed;
//   - a transaction from its first statement to the end of COMMIT or ROLLBACK;
//   - RunTx as a whole. The wait for the turn doesn't count towards AttemptTimeout.
//
// A statement with [WithReadOnly] and a read-only transaction don't wait, because they change
// nothing. Neither does sql.Conn.Raw.
//
// A waiting operation holds no server connection, and stops waiting when its context ends. If the
// queue is full (see key_queue), or the context's deadline would pass before the operation's
// turn, the error is a [*KeyQueueError] in an [*OpError] whose outcome is [NotSent].
//
// Inside a transaction WithKey has no effect. Work in the context of a RunTx that has its turn
// doesn't wait for another turn. A transaction of BeginTx with a key must not wait for an
// outside operation with the same key, because that operation waits for the transaction's end.
func WithKey(ctx context.Context, key string) context.Context {
	h := *hintsOf(ctx)
	h.key = key
	return context.WithValue(ctx, hintsKey{}, &h)
}

// WithIdempotent declares that running an autocommit statement twice does no harm. The driver
// then retries the statement even if it may already have taken effect. The hint has no effect
// inside a transaction.
func WithIdempotent(ctx context.Context) context.Context {
	h := *hintsOf(ctx)
	h.idempotent = true
	return context.WithValue(ctx, hintsKey{}, &h)
}

// WithReadOnly declares that a statement changes nothing, although its text doesn't show that.
// An example is a SELECT that calls one of the application's functions. The driver then retries
// the statement and routes it by read_from, like any other read. A text that contains INSERT,
// UPDATE, DELETE, MERGE or INTO still counts as a write for its outcome.
//
// Without WithReadOnly, a text that looks like a read may still write, through a view for example.
// So after a lost response the driver repeats it in a read-only transaction, and reports an
// unknown outcome if the server refuses a write there.
//
// A text such as "select log($1, $2)" may also call a function of the application that has a
// built-in name. If no repetition succeeds, the driver asks the catalog whether another schema has
// a function of that name that isn't immutable. If so, the outcome is unknown. The same holds for
// the lost COMMIT of a transaction with such a call, also if no node can be asked. For a single
// statement the catalog's last answer counts then, and without one the outcome is unknown, unless
// the context has ended.
//
// The commit fence doesn't cover such a statement. Name the schema to avoid the doubt:
// pg_catalog.log is a read, and public.log is a write.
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
// The hint has no effect outside a transaction, on a text of several commands, or with
// default_query_exec_mode=simple_protocol. With commit_fence=xid it also has none on a
// transaction's first write, because the fence needs the response to that write. On Aurora DSQL
// it has none in a fenced transaction, because the fence needs the number of changed rows.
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
// If its node is behind, the operation takes another one, or waits and fails with ErrBehind. It
// waits for acquire_timeout at most, or 1 s without that key, even if its deadline is later. On an
// engine that can't give the guarantee it fails with ErrNoCausality. Nothing was sent in either case.
//
// Aurora reports no position in its log, so the operation needs the writer there. It fails at
// once with ErrNoCausality if it is tied to a replica, or if no listed node has been a writer.
// The same holds for any server that refuses PostgreSQL's WAL functions, except that the
// operation doesn't wait for a writer that is down.
//
// The driver queries a node's position unless the connection has already shown that it has the
// writes. Behind a pooler it does so before every operation, and the pooler must lead to one
// server for each node. A hedged read goes only to a second node that has the writes.
//
// The guarantee has these limits:
//   - A failover that loses commits also loses a token's writes. The engine's profile names such
//     cases in [github.com/anywriter/anywriter/cluster/engine.Support.Limit].
//   - A transaction is checked once, before its first statement, because a later check can't
//     change its snapshot.
//   - Reads don't advance a token, so other clients' writes may appear on one node and be
//     missing on the next. A statement that looks like a read does advance it if the server
//     reports a write. In a batch or with simple_protocol the server can't report that, so every
//     read advances the token unless it runs on a standby.
//   - A write of unknown outcome is covered if it is committed before the token's next use.
//   - Writes on the raw pgx connection are added when the session is released, to the token
//     that the session last used before it gave the connection out.
//   - After a promotion, a standby counts as behind until its control file shows the new
//     timeline, at its next restartpoint at the latest.
//   - The position may include other sessions' records that the primary hasn't flushed. On a
//     nearly idle primary, standbys can therefore count as behind for some seconds.
func WithCausality(ctx context.Context, token *Token) context.Context {
	h := *hintsOf(ctx)
	h.token = nil
	if token != nil {
		h.token = &token.mark
	}
	return context.WithValue(ctx, hintsKey{}, &h)
}

var (
	// ErrBehind means that no node that the operation may use got the token's writes in time.
	ErrBehind = causal.ErrBehind
	// ErrNoCausality means that the servers can't tell whether a node has a write.
	ErrNoCausality = causal.ErrUnsupported
	// ErrForeignToken means that the token has writes of another cluster.
	ErrForeignToken = causal.ErrForeign
)

// Token remembers the writes of one user of one cluster; see WithCausality. The zero value
// has none. It is safe for concurrent use, and must not be copied after its first use.
//
// Its text is v1.CLUSTER.TIMELINE.LSN, in hexadecimal numbers. The text ends in ".u" if the
// position of a write is unknown, as after a lost connection; the next operation then takes
// the end of the log for it. A forged token can send its own reads to the primary, or make
// them wait. Another cluster refuses a token with ErrForeignToken.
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

// Merge adds the writes of another token, which may be nil. It returns ErrForeignToken if
// the two belong to different clusters.
func (t *Token) Merge(other *Token) error { return t.mark.Add(other.state()) }

func (t *Token) state() causal.State {
	if t == nil {
		return causal.State{}
	}
	return t.mark.Load()
}
