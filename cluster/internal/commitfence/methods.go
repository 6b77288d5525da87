package commitfence

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/commitfence/xid"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/pgpool"
)

// Methods says how commits can be fenced on one node. The zero value means that they can't.
type Methods struct {
	// IDs is set if transactions are decided by their IDs.
	IDs *xid.Server
	// Rows is set if work without a known ID gets a row in the fence table.
	Rows bool
	// Unavailable explains why commit_fence=auto can use neither method.
	Unavailable error
}

// Methods returns the methods that the last call of Examine chose for a node.
func (f *Fence) Methods(n *topology.Node) Methods {
	if !f.On || f.mode == dsn.FenceInTable {
		return Methods{Rows: f.On}
	}
	m, _ := n.Findings.Load().(Methods)
	return m
}

// Examine chooses the Methods of a node. It returns an error if the configured method can't be
// used on the node, or if the examination was interrupted; see Interrupted.
//
// commit_fence=auto prefers an installed table even for transactions on the simulator, with
// wal_level=logical, behind Pgpool-II, and for a role that may not call the functions that xid needs.
func (f *Fence) Examine(ctx context.Context, n *topology.Node, conn *pgconn.PgConn) error {
	if err := n.DetectPgpool(ctx, conn); err != nil {
		return err
	}
	if f.mode == dsn.FenceInTable {
		return f.examineTable(ctx, n, conn)
	}
	ids, idsErr := examineIDs(ctx, n, conn)
	if idsErr != nil && (f.mode == dsn.FenceByXID || Interrupted(ctx, conn, idsErr)) {
		return idsErr
	}
	ids.ShareEvidence(f.Methods(n).IDs)
	m := Methods{IDs: ids}
	if f.mode == dsn.FenceAuto {
		tableErr := f.examineTable(ctx, n, conn)
		m.Rows = tableErr == nil
		switch {
		case !m.Rows && Interrupted(ctx, conn, tableErr):
			return tableErr
		case !m.Rows && ids == nil:
			m.Unavailable = fmt.Errorf("transaction IDs: %w; table %v: %w", idsErr, f.Table, tableErr)
		case m.Rows && ids != nil && !ids.Complete:
			m.IDs = nil // rows leave fewer outcomes unknown there
		}
	}
	n.Findings.Store(m)
	return nil
}

func examineIDs(ctx context.Context, n *topology.Node, conn *pgconn.PgConn) (*xid.Server, error) {
	if err := xid.Supports(n.Profile()); err != nil {
		return nil, fmt.Errorf("they decide nothing on engine %s: %w", n.Profile(), err)
	}
	if n.Pgpool() == pgpool.Replicating {
		return nil, errors.New("Pgpool-II sends each write to several servers, each with IDs of its own; use commit_fence=table")
	}
	ids, err := xid.Examine(ctx, conn)
	if err == nil && n.Pgpool().IsPgpool() {
		ids.BehindPgpool, ids.Complete = true, false
	}
	return ids, err
}

// Interrupted reports whether an error of Examine is caused by the node or the connection, and
// so says nothing about the fence.
func Interrupted(ctx context.Context, conn *pgconn.PgConn, err error) bool {
	transient := errors.As(err, new(*pgconn.PgError)) && !isPermanent(err)
	return conn.IsClosed() || ctx.Err() != nil || transient
}
