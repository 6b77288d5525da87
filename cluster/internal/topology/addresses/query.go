package addresses

import (
	"context"
	"errors"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// queryServer queries the identity and role of a new session's server. What the engine can't
// report or the server refuses stays unknown. After an error the connection is unusable.
func queryServer(ctx context.Context, conn *pgconn.PgConn, profile engine.Profile) (server, role.Claim, error) {
	s, claim := server{system: conn.ParameterStatus(profile.ClusterParameter)}, role.Claim{Role: role.Writer}
	var run string
	row, err := queryRow(ctx, conn, profile.Identity, 3)
	if row != nil {
		s.system, run = string(row[0]), string(row[1])
		s.physicalID, _ = profile.System(run)
		profile = profile.Refine(string(row[2]))
		if profile.Mesh || profile.Peers != "" {
			s.system = "" // each server has its own identifier
		}
	}
	if err == nil && profile.Roles {
		row, err = queryRow(ctx, conn, profile.Probe, 1)
		if row != nil {
			claim, _ = role.ParseClaim(string(row[0]))
		}
	}
	if err != nil {
		return s, claim, err
	}
	row, err = queryRow(ctx, conn, profile.History, 1)
	if row != nil {
		timeline, _ := strconv.ParseUint(string(row[0]), 10, 32) // 0 means unknown
		s.timeline = uint32(timeline)
	}
	s.writable = claim.Role == role.Writer
	claim.System, claim.Timeline, claim.RunID = s.physicalID, s.timeline, run
	return s, claim, err
}

// queryRow returns the single row of a query. It returns nil if the query is empty, the server
// refuses it, or the result has another shape.
func queryRow(ctx context.Context, conn *pgconn.PgConn, query string, columns int) ([][]byte, error) {
	if query == "" {
		return nil, nil
	}
	result := conn.ExecParams(ctx, query, nil, nil, nil, nil).Read()
	if errors.As(result.Err, new(*pgconn.PgError)) && !conn.IsClosed() {
		return nil, nil
	}
	if result.Err != nil || len(result.Rows) != 1 || len(result.Rows[0]) != columns {
		return nil, result.Err
	}
	return result.Rows[0], nil
}
