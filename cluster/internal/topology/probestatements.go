package topology

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// probeStatements prepares the driver's own queries that a session runs again and again. Planning them
// costs the server several times as much as running them. A nil value prepares nothing.
type probeStatements map[string]*probeStatement

type probeStatement struct {
	// name is set once the statement is prepared.
	name string
	// runs counts its successes until then.
	runs int
}

// runsBeforePrepare keeps the queries of a login's checks, and the probes of a short program, unprepared.
const runsBeforePrepare = 2

// exec runs queries in one transaction and one round trip, unless the program has deallocated them.
func (s probeStatements) exec(ctx context.Context, conn *pgconn.PgConn, queries []string) ([]*pgconn.Result, error) {
	send := s.execBatch
	if slices.ContainsFunc(queries, s.dueForPrepare) {
		send = s.prepareAndExec
	}
	results, err := send(ctx, conn, queries)
	if len(s) > 0 && pgerr.Code(err) == sqlstate.InvalidSQLStatementName {
		clear(s)
		return s.execBatch(ctx, conn, queries)
	}
	if s != nil && err == nil {
		for _, sql := range queries {
			if s[sql] == nil {
				s[sql] = new(probeStatement)
			}
			s[sql].runs++
		}
	}
	return results, err
}

func (s probeStatements) dueForPrepare(sql string) bool {
	statement := s[sql]
	return statement != nil && statement.name == "" && statement.runs >= runsBeforePrepare
}

func (s probeStatements) execBatch(ctx context.Context, conn *pgconn.PgConn, queries []string) ([]*pgconn.Result, error) {
	var batch pgconn.Batch
	for _, sql := range queries {
		if statement := s[sql]; statement != nil && statement.name != "" {
			batch.ExecPrepared(statement.name, nil, nil, nil)
		} else {
			batch.ExecParams(sql, nil, nil, nil, nil)
		}
	}
	return conn.ExecBatch(ctx, &batch).ReadAll()
}

// prepareAndExec is execBatch, but prepares all the queries on the way.
func (s probeStatements) prepareAndExec(ctx context.Context, conn *pgconn.PgConn, queries []string) (results []*pgconn.Result, err error) {
	pipeline := conn.StartPipeline(ctx)
	for _, sql := range queries {
		delete(s, sql)
		name := probeStatementName(sql)
		pipeline.SendDeallocate(name) // that is no error if it doesn't exist
		pipeline.SendPrepare(name, sql, nil)
		pipeline.SendQueryPrepared(name, nil, nil, nil)
	}
	err = pipeline.Sync()
	for err == nil && len(results) < len(queries) {
		var next any
		next, err = pipeline.GetResults()
		switch next := next.(type) {
		case *pgconn.ResultReader:
			sql, result := queries[len(results)], next.Read()
			s[sql] = &probeStatement{name: probeStatementName(sql)}
			results, err = append(results, result), result.Err
		case *pgconn.PipelineSync, nil:
			err = cmp.Or(err, errUnknownAnswer)
		}
	}
	return results, cmp.Or(err, pipeline.Close())
}

// probeStatementName begins with prepared.NamePrefix, so the reset of a session leaves the statement alone.
func probeStatementName(sql string) string {
	return fmt.Sprintf("anywriter_probe_%x", balancer.KeyOf(sql))
}
