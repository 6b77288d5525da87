package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/lag"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// serverConn runs the driver's own queries on one connection, and keeps their results.
type serverConn struct {
	pg *pgconn.PgConn
	// inTx is set if the queries run in a transaction; see nodestate.Facts.SplitsReads.
	inTx bool
	// profile is nil until identify has succeeded.
	profile  *engine.Profile
	identity nodestate.Identity
	// pooler is set if the session's process ID isn't the one of the login.
	pooler bool
	// splitChecked is set once an answer "standby" has been checked in a transaction.
	splitChecked bool
	// examined is set if the server has passed Config.Examine since it last became a writer.
	examined bool
	// history and progress are the profile's queries. historyKnown is set once the first has
	// returned a row, and report is the last result of the second.
	history, progress optionalQuery
	historyKnown      bool
	report            lag.Report
}

// serverConnKey is the key of a connection's serverConn in its custom data.
const serverConnKey = "anywriter.queries"

// serverConnOf returns the serverConn of a connection, which it creates on first use.
func serverConnOf(pg *pgconn.PgConn) *serverConn {
	c, ok := pg.CustomData()[serverConnKey].(*serverConn)
	if !ok {
		c = &serverConn{pg: pg}
		pg.CustomData()[serverConnKey] = c
	}
	return c
}

// exec runs queries in one round trip. It returns the results of those before the first error.
func (c *serverConn) exec(ctx context.Context, queries ...string) (results []*pgconn.Result, err error) {
	if c.inTx {
		// One message, because a pooler in statement mode refuses an open transaction.
		results, err = c.pg.Exec(ctx, "begin; "+strings.Join(queries, "; ")+"; commit").ReadAll()
		results = results[min(1, len(results)):min(1+len(queries), len(results))]
		if !c.pg.IsClosed() && c.pg.TxStatus() != 'I' {
			err = cmp.Or(c.pg.Exec(ctx, "rollback").Close(), err)
		}
	} else {
		var batch pgconn.Batch
		for _, sql := range queries {
			batch.ExecParams(sql, nil, nil, nil, nil)
		}
		results, err = c.pg.ExecBatch(ctx, &batch).ReadAll()
	}
	if errors.Is(err, pgconn.ErrConnClosed) {
		err = fmt.Errorf("%w: %w", err, io.ErrUnexpectedEOF) // pgx loses the cause if no result has begun
	}
	if last := len(results) - 1; last >= 0 && results[last].Err != nil {
		results = results[:last]
	}
	return results, err
}

// refused reports whether err is a server's error after which the connection is still usable.
func (c *serverConn) refused(err error) bool { return pgerr.Code(err) != "" && !c.pg.IsClosed() }

// queryRow returns the only row of a query. It returns no row if the server refuses the query.
func (c *serverConn) queryRow(ctx context.Context, sql string) ([][]byte, error) {
	results, err := c.exec(ctx, sql)
	switch {
	case c.refused(err):
		return nil, nil
	case err != nil:
		return nil, err
	default:
		return onlyRow(results, 0), nil
	}
}

// onlyRow returns the row of the i-th result if that has exactly one, and otherwise nil.
func onlyRow(results []*pgconn.Result, i int) [][]byte {
	if i < len(results) && len(results[i].Rows) == 1 {
		return results[i].Rows[0]
	}
	return nil
}

// identify asks the server for its engine and its identity, and forgets all earlier results. What
// the server refuses to report stays unknown. named is the configured engine, or nil. config and
// earlier are for detectEngine.
func (c *serverConn) identify(ctx context.Context, named *engine.Profile, config *pgx.ConnConfig, earlier *engine.Profile, inTx bool) error {
	*c = serverConn{pg: c.pg, inTx: inTx}
	if named != nil {
		return c.identifyAs(ctx, *named, false)
	}
	profile, err := detectEngine(ctx, c.pg, config, earlier)
	if err != nil {
		return err
	}
	return c.identifyAs(ctx, profile, true)
}

// identifyAs is identify with the queries of a profile. If detect is set, the answer may show
// that another profile applies.
func (c *serverConn) identifyAs(ctx context.Context, profile engine.Profile, detect bool) error {
	var id nodestate.Identity
	var row [][]byte
	var err error
	switch {
	case profile.Identity == "":
		id.Cluster, id.Server = c.pg.ParameterStatus(profile.ClusterParameter), c.pg.ParameterStatus(profile.NodeParameter)
	case profile.Processes:
		row, err = c.queryRow(ctx, "select *, pg_catalog.pg_backend_pid() from ("+profile.Identity+") i")
	default:
		row, err = c.queryRow(ctx, profile.Identity)
	}
	if err == nil && row == nil && profile.IdentityFallback != "" && !profile.IsUnprivileged() {
		return c.identifyAs(ctx, profile.Unprivileged(), detect)
	}
	if len(row) >= 3 {
		c.pooler = len(row) > 3 && string(row[3]) != fmt.Sprint(c.pg.PID())
		id.Cluster, id.Server = string(row[0]), string(row[1])
		refined := profile.Refine(string(row[2]))
		if detect && refined.SharedStorage && !profile.SharedStorage { // its servers have names
			return c.identifyAs(ctx, refined, detect)
		}
		if detect {
			profile = refined
		}
		profile.CommitsInParts = refined.CommitsInParts // whatever the configuration says
		if profile.Mesh {
			id.Cluster = "" // each server of a mesh is a PostgreSQL cluster of its own
		}
	}
	if err == nil && profile.Peers != "" {
		row, err = c.queryRow(ctx, profile.Peers)
		if len(row) == 2 {
			id.Coordinator, id.Worker, id.Peers = string(row[0]) == "t", string(row[0]) != "t", string(row[1])
		}
	}
	if err == nil {
		id.Engine = profile.Name
		c.profile, c.identity = &profile, id
	}
	return err
}

// errUnknownAnswer is the error of a probe whose answer isn't one of the possible ones.
var errUnknownAnswer = errors.New("the server's answer to the probe can't be read: check that the key engine says what the server is")

// queryRole runs a profile's probe and returns the server's claim. The optional queries share the
// round trip, and the server may refuse them.
func (c *serverConn) queryRole(ctx context.Context, profile *engine.Profile, optional ...*optionalQuery) (role.Claim, error) {
	queries := []string{profile.Probe}
	for _, q := range optional {
		queries = append(queries, q.sql)
	}
	results, err := c.exec(ctx, queries...)
	if err != nil && (!c.refused(err) || len(results) == 0) {
		return role.Claim{}, err
	}
	for i, q := range optional {
		if i+1 < len(results) {
			*q = optionalQuery{sql: q.sql, row: onlyRow(results, i+1)}
		} else if i+1 == len(results) {
			q.postpone(err)
			if i+1 < len(optional) {
				return c.queryRole(ctx, profile, optional[i+1:]...) // the server has skipped them
			}
		}
	}
	if !profile.Roles {
		return role.Claim{Role: role.Writer}, nil
	}
	if row := onlyRow(results, 0); len(row) == 1 {
		if claim, known := role.ParseClaim(string(row[0])); known {
			return claim, nil
		}
	}
	return role.Claim{}, errUnknownAnswer
}

// optionalQuery is a query that is sent with the probe, and that the server may refuse.
type optionalQuery struct {
	sql string
	// row is the result of the last probe, or nil if that didn't run the query.
	row [][]byte
	// err is the last refusal. The query isn't sent again before next, which is pause later.
	err   error
	pause time.Duration
	next  time.Time
}

// postpone delays a refused query for twice as long as before, because the server logs each refusal.
func (q *optionalQuery) postpone(err error) {
	q.err, q.pause = err, min(max(2*q.pause, 100*time.Millisecond), time.Hour)
	if sqlstate.IsUnsupported(pgerr.Code(err)) {
		q.pause = max(q.pause, time.Minute)
	}
	q.next = time.Now().Add(q.pause)
}

// timeline returns the result of engine.Profile.History, or 0 if there is none.
func (q *optionalQuery) timeline() uint32 {
	if len(q.row) != 1 {
		return 0
	}
	timeline, _ := strconv.ParseUint(string(q.row[0]), 10, 32)
	return uint32(timeline)
}
