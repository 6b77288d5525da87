package sql_test

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
	"github.com/anywriter/anywriter/sqltest/pgdiff"
)

// refereeVersion is the major version of the server that referee starts.
const refereeVersion = 15

// referee starts the PostgreSQL whose answers count.
func referee(t *testing.T) *pgtest.Server {
	return pgtest.Referee(t).AmericanEnglish(t)
}

// outcomes runs steps on PostgreSQL and, in virtual time, on a new cluster.
func outcomes(t *testing.T, server *pgtest.Server, steps []pgdiff.Step) (want, got []pgdiff.Outcome) {
	return outcomesAs(t, refereeVersion, server, steps)
}

// outcomesAs is outcomes with a cluster of the given version.
func outcomesAs(t *testing.T, version int, server *pgtest.Server, steps []pgdiff.Step) (want, got []pgdiff.Outcome) {
	steps = append([]pgdiff.Step{{SQL: "drop schema public cascade; create schema public; set timezone to 'UTC'"}}, steps...)
	// A backend that drops its temporary tables at its exit may deadlock with the next script's DROP SCHEMA.
	cleanUp := []pgdiff.Step{{SQL: "rollback"}, {SQL: "discard temp"}}
	want, err := pgdiff.Run(t.Context(), func(ctx context.Context) (*pgconn.PgConn, error) {
		return pgconn.Connect(ctx, server.DSN())
	}, pgdiff.Simple, slices.Concat(steps, cleanUp))
	require.NoError(t, err)
	today := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today))
		sim := simbed.Start(t, simnode.Config{InMemory: true, ServerVersion: version})
		got, err = pgdiff.Run(t.Context(), func(context.Context) (*pgconn.PgConn, error) {
			return simbed.Connect(t, sim, 1).PgConn(), nil
		}, pgdiff.Simple, steps)
		require.NoError(t, err)
	})
	return want[1:len(steps)], got[1:]
}

// levelled takes out of descriptions what testdata/differences.sql says of constant
// expressions, and the numbers of users' types. The executor's own test compares the lengths.
func levelled(all []pgdiff.Outcome) []pgdiff.Outcome {
	for _, outcome := range all {
		for i, result := range outcome.Results {
			for k, c := range result.Columns {
				result.Columns[k] = pgdiff.Column{Name: c.Name, TypeOID: min(c.TypeOID, catalog.FirstUserOID)}
			}
			if result.SQLState != "" {
				outcome.Results[i].Columns = nil
			}
		}
	}
	return all
}

// stepsOf reads one of the executor's scripts, without its answers, for a minor version of PostgreSQL.
func stepsOf(t *testing.T, path string, minor int) (steps []pgdiff.Step) {
	datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
		since := 0
		if d.MaybeScanArgs(t, "since", &since); d.Cmd != "sql" || minor < since {
			return d.Expected
		}
		step := pgdiff.Step{SQL: d.Input}
		params, _ := d.Arg("params")
		for _, p := range params.Vals {
			if step.Args = append(step.Args, &p); p == "NULL" {
				step.Args[len(step.Args)-1] = nil
			}
		}
		stmts, err := parse.Parse(d.Input)
		if err != nil {
			steps = append(steps, step)
		}
		for _, s := range stmts {
			step.SQL = s.Text
			steps = append(steps, step)
		}
		return d.Expected
	})
	return steps
}

// minorBound matches the first line of a step that only some minor versions of PostgreSQL answer as expected.
var minorBound = regexp.MustCompile(`^-- (since|before) 15\.(\d+)\n`)

// stepsForMinor leaves out the steps whose first line, "-- since 15.N" or "-- before 15.N", excludes
// a minor version. The other steps lose that line.
func stepsForMinor(all []pgdiff.Step, minor int) (steps []pgdiff.Step) {
	for _, step := range all {
		if bound := minorBound.FindStringSubmatch(step.SQL); bound != nil {
			n, _ := strconv.Atoi(bound[2])
			if wantsOlder := bound[1] == "before"; wantsOlder != (minor < n) {
				continue
			}
			step.SQL = strings.TrimPrefix(step.SQL, bound[0])
		}
		steps = append(steps, step)
	}
	return steps
}

// The executor's scripts, as a client of three nodes sees them.
func TestScriptsThroughACluster(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	server, statements := referee(t), 0
	datadriven.Walk(t, "execute/dml/testdata", func(t *testing.T, path string) {
		steps := stepsOf(t, path, server.Minor())
		statements += len(steps)
		want, got := outcomes(t, server, steps)
		for _, d := range pgdiff.Compare(steps, levelled(want), levelled(got), pgdiff.Options{}) {
			t.Error(d)
		}
	})
	t.Logf("%d statements", statements)
}

// Each known difference still is one, and has its reason.
func TestKnownDifferences(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := referee(t)
	steps := stepsForMinor(scriptAt(t, "testdata/differences.sql"), server.Minor())
	differs := map[int]bool{}
	want, got := outcomes(t, server, steps)
	for _, d := range pgdiff.Compare(steps, want, got, pgdiff.Options{}) {
		differs[d.Step.Line] = true
		t.Log(d)
	}
	for _, step := range steps {
		assert.Equal(t, strings.HasPrefix(step.SQL, "-- Differs: "), differs[step.Line], "line %d: %s", step.Line, step.SQL)
	}
}

// Scripts that need a whole session, or several, have PostgreSQL's answers.
func TestSessionScripts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := referee(t)
	datadriven.Walk(t, "testdata/sessions", func(t *testing.T, path string) {
		steps := stepsForMinor(scriptAt(t, path), server.Minor())
		want, got := outcomes(t, server, steps)
		for _, d := range pgdiff.Compare(steps, levelled(want), levelled(got), pgdiff.Options{}) {
			t.Error(d)
		}
	})
}
