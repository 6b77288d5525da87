package topology

import (
	"context"
	"regexp"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// Aurora DSQL reports itself at login like a PostgreSQL 16 without a distribution's suffix. Both
// accept versionQuery. PostgreSQL adds its platform and compiler to the answer, so it never gets
// dsqlQuery, which tells DSQL from other imitations of PostgreSQL.
const (
	versionQuery = "select pg_catalog.version() as anywriter_probe"
	dsqlQuery    = "select sys.dsql_major_version() as anywriter_probe"
	dsqlVersion  = "PostgreSQL 16"
)

var dsqlServerVersion = regexp.MustCompile(`^16(\.\d+)?$`)

// detectEngine returns the profile of a new connection's server, before any query that depends on
// it. earlier is the profile of an earlier connection, which saves the queries, or nil.
func detectEngine(ctx context.Context, conn *pgconn.PgConn, config *pgx.ConnConfig, earlier *engine.Profile) (engine.Profile, error) {
	profile := engine.Detect(conn.ParameterStatus, config.Host)
	if expected := engine.ExpectLogin(config.Host, config.RuntimeParams); expected.Name != "" && profile.Name == "postgres" {
		return expected, nil
	}
	switch {
	case profile.Name == "dsql", !dsqlServerVersion.MatchString(conn.ParameterStatus("server_version")):
		return profile, nil
	case earlier != nil && earlier.Name == "dsql":
		return *earlier, nil
	case earlier != nil:
		return profile, nil
	}
	dsql, _ := engine.ByName("dsql")
	found, err := answersAsDSQL(ctx, conn)
	facts, refusal := pgerr.Facts(err)
	facts.Dialect = (*sqlstate.Dialect)(&dsql.Dialect)
	switch kind := sqlstate.Classify(facts).Kind; {
	case found:
		return dsql, nil
	case refusal == nil, conn.IsClosed(), kind == sqlstate.Unavailable, kind == sqlstate.Conflict:
		return profile, err // a transient error doesn't show that the server is PostgreSQL
	default:
		return profile, nil
	}
}

// answersAsDSQL reports whether a server has the version and the function of Aurora DSQL.
func answersAsDSQL(ctx context.Context, conn *pgconn.PgConn) (bool, error) {
	version := conn.ExecParams(ctx, versionQuery, nil, nil, nil, nil).Read()
	if version.Err != nil || len(version.Rows) != 1 || len(version.Rows[0]) != 1 || string(version.Rows[0][0]) != dsqlVersion {
		return false, version.Err
	}
	err := conn.ExecParams(ctx, dsqlQuery, nil, nil, nil, nil).Read().Err
	return err == nil || pgerr.Code(err) == sqlstate.InsufficientPrivilege, err
}
