package addresses

import (
	"context"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/isolation"
)

// queryServer queries the identity and role of a new session's server. What the engine can't
// report or the server refuses for good stays unknown. An error that comes with TimelinePending
// leaves the results valid.
func (r *Resolver) queryServer(ctx context.Context, conn *pgconn.PgConn, profile engine.Profile) (server, role.SelfReport, error) {
	s, selfReport := server{system: conn.ParameterStatus(profile.ClusterParameter)}, role.SelfReport{Role: role.Writer}
	run := conn.ParameterStatus(profile.NodeParameter)
	row, err := r.queryRow(ctx, conn, "identity", profile.Identity, 3)
	if row != nil {
		s.system, run = string(row[0]), string(row[1])
		s.physicalID, _ = profile.System(run)
		profile = profile.Refine(string(row[2]))
		if profile.Mesh || profile.Peers != "" {
			s.system = "" // each server has its own identifier
		}
	}
	if err == nil && profile.Roles {
		row, err = r.queryRow(ctx, conn, "role", profile.Probe, 1)
		if row == nil && err == nil {
			row, err = r.queryRow(ctx, conn, "role", profile.ProbeFallback, 1)
		}
		if row != nil {
			selfReport, _ = role.ParseSelfReport(string(row[0]))
		}
	}
	if err != nil {
		return s, selfReport, err
	}
	row, err = r.queryRow(ctx, conn, "timeline", profile.History, 1)
	if row != nil {
		timeline, _ := strconv.ParseUint(string(row[0]), 10, 32) // 0 means unknown
		s.timeline = uint32(timeline)
	}
	s.writable = selfReport.Role == role.Writer
	selfReport.System, selfReport.Timeline, selfReport.RunID = s.physicalID, s.timeline, run
	selfReport.TimelinePending = err != nil && !conn.IsClosed()
	if selfReport.TimelinePending {
		s.timeline = 1 // the session becomes stale if another server shows a promotion
	}
	return s, selfReport, err
}

// queryRow returns the single row of a query for a fact. It returns nil if the query is empty, the
// server refuses it for good, or the result has another shape. Servers of mixed clusters aren't
// compared, so any of their errors counts as such a refusal.
func (r *Resolver) queryRow(ctx context.Context, conn *pgconn.PgConn, fact, query string, columns int) ([][]byte, error) {
	if query == "" {
		return nil, nil
	}
	switch result := isolation.Query(ctx, conn, query); {
	case result.Err == nil && len(result.Rows) == 1 && len(result.Rows[0]) == columns:
		return result.Rows[0], nil
	case pgerr.Code(result.Err) == "" || conn.IsClosed():
		return nil, result.Err
	case pgerr.MayPass(result.Err) && !r.config.AllowMixedClusters:
		return nil, &pgerr.UnansweredError{Fact: fact, Err: result.Err}
	default:
		return nil, nil
	}
}
