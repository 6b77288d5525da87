package driver

import (
	"context"

	"github.com/anywriter/anywriter/cluster"
)

// WithNode returns a context that sends an operation to the node with the given address; see
// [cluster.WithNode].
func WithNode(ctx context.Context, addr string) context.Context { return cluster.WithNode(ctx, addr) }

// WithKey keeps operations with the same key on one node and lets them run one
// at a time, in the order in which they came; see [cluster.WithKey].
func WithKey(ctx context.Context, key string) context.Context { return cluster.WithKey(ctx, key) }

// RefusedCredential tells a BeforeConnect hook whether the server refused the credentials that the
// hook set last. It returns the server's error or nil; see [cluster.RefusedCredential].
func RefusedCredential(ctx context.Context) error { return cluster.RefusedCredential(ctx) }

// WithIdempotent declares that running an autocommit statement twice does no harm, so that the
// driver may retry it even if it may have taken effect; see [cluster.WithIdempotent].
func WithIdempotent(ctx context.Context) context.Context { return cluster.WithIdempotent(ctx) }

// WithReadOnly declares that a statement changes nothing, so that the driver routes and retries it
// like a read; see [cluster.WithReadOnly].
func WithReadOnly(ctx context.Context) context.Context { return cluster.WithReadOnly(ctx) }

// WithCommit declares that a statement is the last of its transaction, so that the driver sends
// COMMIT with it and saves a round trip; see [cluster.WithCommit].
func WithCommit(ctx context.Context) context.Context { return cluster.WithCommit(ctx) }

// Token records a user's writes, so that [WithCausality] can make later operations see them; see
// [cluster.Token].
type Token = cluster.Token

// WithCausality gives read-your-writes consistency: an operation sees the earlier writes that were
// made with the same token, even on replicas that lag; see [cluster.WithCausality].
func WithCausality(ctx context.Context, token *Token) context.Context {
	return cluster.WithCausality(ctx, token)
}

var (
	// ErrBehind means that an operation with [WithCausality] timed out waiting for replication:
	// none of the nodes that it may use received the token's writes in time.
	ErrBehind = cluster.ErrBehind
	// ErrNoCausality means that [WithCausality] can't work, because the servers can't tell whether
	// a node has received a write.
	ErrNoCausality = cluster.ErrNoCausality
	// ErrForeignToken means that a [Token] was used with another cluster than the cluster whose
	// writes it records.
	ErrForeignToken = cluster.ErrForeignToken
)
