package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/fence"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/sqltest/history"
)

// An engine without a profile may lack any feature of PostgreSQL. If it refuses what one check needs,
// that check is skipped. A server's trouble, such as a full disk, skips nothing and leaves no verdict.

// serverError returns the server's error in the chain of err, or nil.
func serverError(err error) (server *pgconn.PgError) {
	errors.As(err, &server)
	return server
}

// isRefusal reports whether a server would always reject a statement. A missing table may yet arrive.
func isRefusal(err error) bool {
	server := serverError(err)
	return server != nil && sqlstate.IsLastingRefusal(server.Code) && !isUndefined(err)
}

// isUnsupported is isRefusal for a statement on the run's tables. The role owns them, so a denied
// privilege is a fault.
func isUnsupported(err error) bool {
	return isRefusal(err) && !hasCode(err, sqlstate.InsufficientPrivilege)
}

// mayBeRefusal reports whether an error's code serves both for refusals and for passing faults. An
// engine's own checks often raise an internal error.
func mayBeRefusal(err error) bool {
	server := serverError(err)
	ambiguous := []sqlstate.Class{sqlstate.ClassInternalError, sqlstate.ClassPLpgSQLError, sqlstate.ClassDataException}
	return server != nil && slices.Contains(ambiguous, sqlstate.ClassOf(server.Code))
}

// refusalIn returns the error with which the server has refused a workload, or nil if a write has succeeded.
func refusalIn(ops []history.Op) (refusal error) {
	for _, op := range ops {
		switch {
		case op.Kind.IsRead():
		case op.Outcome == history.OK:
			return nil
		case isUnsupported(op.Err):
			refusal = op.Err
		}
	}
	return refusal
}

// prepare creates what one check needs on a writer. create must be idempotent, because an ambiguous
// error counts as a refusal only if it comes again.
func (v *verifier) prepare(ctx context.Context, writer string, create func(context.Context) error) (refusal, err error) {
	err = v.onNode(ctx, writer, create)
	if mayBeRefusal(err) {
		code := serverError(err).Code
		if err = v.onNode(ctx, writer, create); hasCode(err, code) {
			return err, nil
		}
	}
	if isRefusal(err) {
		return err, nil
	}
	return nil, err
}

// skipWorkload takes a workload out of the run.
func (v *verifier) skipWorkload(w *namedWorkload, refusal error) {
	w.skipped = true
	v.facts.skip(w.name, "the workload "+w.name, refusal)
}

// setUpFence creates the run's fence table, if commit_fence may use one. If the server refuses all
// that the fence could work with, the run goes on without a fence.
func (v *verifier) setUpFence(ctx context.Context, writer string) (err error) {
	if v.Cluster.Settings.CommitFence == "off" {
		return nil
	}
	config, table := withOwnFence(v.Cluster, v.facts.schema)
	var refusal error
	if table.Name != "" {
		if refusal, err = v.createFenceTable(ctx, writer, table); err != nil {
			return fmt.Errorf("creating the fence table: %w", err)
		}
	}
	unusable := v.examineFence(ctx, config, writer)
	switch {
	case refusal != nil && unusable == nil: // commit_fence=auto has the transactions' IDs
		v.facts.skip(fenceTable, "the fence table", refusal)
		return nil
	case refusal != nil:
		v.facts.skip(fenceDecides, "the fence table", refusal)
	case isRefusal(unusable):
		v.facts.skip(fenceDecides, "a query of the fence", unusable)
	default:
		return nil
	}
	_ = v.load.db.Close() // it hasn't been used
	v.Cluster.Settings.CommitFence = "off"
	unfenced, err := newLoad(ctx, v.Config, v.facts.schema, v.control)
	if err != nil {
		return err
	}
	unfenced.fence.Mode = config.Settings.CommitFence
	v.load = unfenced
	return nil
}

// createFenceTable also inserts an abort marker, which the driver does only after a lost commit. It
// leaves no table after a refusal, so that commit_fence=auto doesn't rely on one.
func (v *verifier) createFenceTable(ctx context.Context, writer string, table fence.Table) (refusal, err error) {
	const unusedID = "00000000-0000-0000-0000-000000000000"
	refusal, err = v.prepare(ctx, writer, func(ctx context.Context) error {
		for _, command := range table.Install() {
			if _, err := v.control.ExecContext(ctx, command); err != nil {
				return err
			}
		}
		_, err := v.control.ExecContext(ctx, table.MarkAborted(), unusedID)
		return err
	})
	if refusal != nil {
		err = v.markers.exec(ctx, writer, nil, "drop table if exists "+table.String())
	}
	return refusal, err
}

// examineFence returns why the driver can't fence the commits of a writer, or nil.
func (v *verifier) examineFence(ctx context.Context, config cluster.Config, writer string) error {
	ctx, cancel := context.WithTimeout(ctx, v.Timeout)
	defer cancel()
	fenced, err := cluster.Open(ctx, config)
	if err != nil {
		return err
	}
	defer fenced.Close()
	nodes, err := fenced.CheckFence(ctx)
	if i := slices.IndexFunc(nodes, func(n cluster.FenceNode) bool { return n.Addr == writer }); i >= 0 {
		return nodes[i].Err
	}
	return cmp.Or(err, errNoWriter)
}
