package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/sequence"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// followInterval fits several times into the 250 ms between the last write that an instance begins on the old writer
// and the first one on the successor. A longer transaction can still take an ID just before the move, and an INSERT
// may then fail with a duplicate key until the next round.
const followInterval = 50 * time.Millisecond

// sequenceKeeper advances the sequences of the first listed server while mesh install moves the writes there. Any
// running program may finish that move, so the command can't advance them once at the right moment, as a handover does.
type sequenceKeeper struct {
	nodes []cluster.NodeConfig
	// timeout limits each login and each query.
	timeout time.Duration
	stdout  io.Writer

	conns []*pgx.Conn
	// stop ends the goroutine that runs follow, and result then gets its error. Both are nil unless start has succeeded.
	stop   chan struct{}
	result chan error
}

// start implements meshinstall.Config.BeforeFirstElection. If one of the other servers has been the writer, it
// advances the first one's sequences, and goes on doing so until finish.
func (k *sequenceKeeper) start(ctx context.Context, first string, others []string) error {
	queryFirst, err := k.connect(ctx, first)
	if err != nil {
		return err
	}
	var followers []*sequence.Follower
	for _, other := range others {
		queryOther, err := k.connect(ctx, other)
		if err != nil {
			return err
		}
		follower, err := sequence.NewFollower(ctx, queryFirst, queryOther)
		if err == nil && follower != nil {
			printLine(k.stdout, "%s: advancing its sequences to those of %s, which has had the writes", first, other)
			followers, err = append(followers, follower), follower.CatchUp(ctx)
		}
		if refusal, isRefused := errors.AsType[*pgconn.PgError](err); isRefused && refusal.Code == sqlstate.InsufficientPrivilege {
			err = fmt.Errorf("%w; use a role with SELECT on the tables, and SELECT and UPDATE on the sequences, or set writer_order=identity to leave the writes where they are", err)
		}
		if err != nil {
			return fmt.Errorf("the sequences of %s may be behind those of %s: %w", first, other, err)
		}
	}
	k.stop, k.result = make(chan struct{}), make(chan error, 1)
	go func() { k.result <- k.follow(ctx, followers) }() // ends with finish
	return nil
}

// follow advances the sequences every followInterval until that fails, and once more after stop is closed.
func (k *sequenceKeeper) follow(ctx context.Context, followers []*sequence.Follower) error {
	for isLast, ticks := false, time.Tick(followInterval); !isLast; {
		select {
		case <-ticks:
		case <-k.stop:
			isLast = true
		}
		for _, f := range followers {
			if err := f.CatchUp(ctx); err != nil {
				return fmt.Errorf("the first listed server may give out used IDs, so run anywriter mesh check: %w", err)
			}
		}
	}
	return nil
}

// finish stops follow, and closes the sessions.
func (k *sequenceKeeper) finish(ctx context.Context) (err error) {
	if k.stop != nil {
		close(k.stop)
		err = <-k.result
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // a server may be silent
	defer cancel()
	for _, conn := range k.conns {
		_ = conn.Close(ctx) // the socket is closed in any case
	}
	return err
}

// connect opens a session that also works behind a pooler, unlike those of package mesh.
func (k *sequenceKeeper) connect(ctx context.Context, name string) (sequence.Query, error) {
	config := k.nodes[slices.IndexFunc(k.nodes, func(n cluster.NodeConfig) bool { return n.Name == name })].Conn.Copy()
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	ctx, cancel := context.WithTimeout(ctx, k.timeout)
	defer cancel()
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	k.conns = append(k.conns, conn)
	return func(ctx context.Context, sql string, value any) error {
		ctx, cancel := context.WithTimeout(ctx, k.timeout)
		defer cancel()
		if err := conn.QueryRow(ctx, sql).Scan(value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}, nil
}
