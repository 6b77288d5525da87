package sql_test

import (
	"errors"
	"flag"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
	"github.com/anywriter/anywriter/sqltest/pgdiff"
)

var (
	mutationSeed = flag.Uint64("mutation.seed", 1, "the seed of TestVersion18RefusesMutants")
	mutationRate = flag.Int("mutation.rate", 0, "try this many mutants of each statement, in place of the depth's number")
)

// The simulator refuses each mutant of a valid statement that PostgreSQL 18 refuses, with any SQLSTATE.
func TestVersion18RefusesMutants(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := refereeOf(t, 18)
	scripts, err := filepath.Glob("execute/dml/testdata/*")
	require.NoError(t, err)
	sessions, err := filepath.Glob("testdata/sessions*/*.sql")
	require.NoError(t, err)
	scripts = append(scripts, sessions...)
	rate, stride := longtest.Count(t, 1, 1, 4), longtest.Count(t, 24, 24, 1)
	if *mutationRate > 0 {
		rate, stride = *mutationRate, 1
	}
	tried, refused := 0, 0
	for i := 0; i < len(scripts); i += stride {
		t.Run(filepath.Base(scripts[i]), func(t *testing.T) {
			pair := startMutationPair(t, server)
			pair.replay = fmt.Sprintf("go test ./simnode/internal/sql -run '%s$' -mutation.seed %d -mutation.rate %d", t.Name(), *mutationSeed, rate)
			for _, step := range statementsOf(t, scripts[i]) {
				pair.tryMutants(step, rate)
				if agree := pair.advance(step); !agree {
					break // the servers' states differ from here on
				}
			}
			tried, refused = tried+pair.tried, refused+pair.refused
		})
	}
	t.Logf("PostgreSQL has refused %d of %d mutants", refused, tried)
	require.Positive(t, refused)
}

// statementsOf returns a script's statements, up to the first one of a second session.
func statementsOf(t *testing.T, path string) (statements []pgdiff.Step) {
	if filepath.Ext(path) != ".sql" {
		return stepsOf(t, path, math.MaxInt)
	}
	steps := stepsForMinor(scriptAt(t, path), math.MaxInt)
	for _, step := range steps {
		if step.Session != steps[0].Session {
			break
		}
		parsed, _ := parse.For(pgdata.V18)(step.SQL) // a text that isn't valid has no effect
		for _, s := range parsed {
			statements = append(statements, pgdiff.Step{SQL: s.Text, Args: step.Args})
		}
	}
	return statements
}

// mutationPair runs a script on PostgreSQL and on the simulator in step.
type mutationPair struct {
	t                   *testing.T
	postgres, simulator *pgconn.PgConn
	replay              string
	tried, refused      int
}

func startMutationPair(t *testing.T, server *pgtest.Server) *mutationPair {
	connect := func(database string) *pgconn.PgConn {
		conn, err := pgconn.Connect(t.Context(), server.DSN()+"&timezone=UTC&dbname="+database)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(t.Context()) })
		return conn
	}
	admin := connect("postgres")
	for _, sql := range []string{"drop database if exists mutants (force)", "create database mutants template template0 locale 'en_US.UTF-8'"} {
		require.NoError(t, admin.Exec(t.Context(), sql).Close())
	}
	sim := simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true, ServerVersion: 18})
	return &mutationPair{t: t, postgres: connect("mutants"), simulator: simbed.Connect(t, sim, 1).PgConn()}
}

// run returns the server's error for a step, or nil.
func (p *mutationPair) run(conn *pgconn.PgConn, step pgdiff.Step) *pgconn.PgError {
	var err error
	if step.Args == nil {
		err = conn.Exec(p.t.Context(), step.SQL).Close()
	} else {
		args := make([][]byte, len(step.Args))
		for i, arg := range step.Args {
			if arg != nil {
				args[i] = []byte(*arg)
			}
		}
		_, err = conn.ExecParams(p.t.Context(), step.SQL, args, nil, nil, nil).Close()
	}
	refusal, isRefused := errors.AsType[*pgconn.PgError](err)
	if !isRefused || refusal.Severity == "FATAL" {
		require.NoError(p.t, err, "%s\nreplay: %s", step.SQL, p.replay)
	}
	return refusal
}

// try is run in a transaction that is rolled back. The timeout ends a mutant that has lost the end of its recursion.
func (p *mutationPair) try(conn *pgconn.PgConn, step pgdiff.Step) *pgconn.PgError {
	require.Nil(p.t, p.run(conn, pgdiff.Step{SQL: "begin; set local statement_timeout = '2s'"}))
	defer p.run(conn, pgdiff.Step{SQL: "rollback"})
	return p.run(conn, step)
}

// advance runs a step of the script, and reports whether both servers have the same state afterwards.
func (p *mutationPair) advance(step pgdiff.Step) bool {
	want, got := p.run(p.postgres, step), p.run(p.simulator, step)
	return (want == nil) == (got == nil) || p.postgres.TxStatus() == 'I' && strings.HasPrefix(strings.ToLower(step.SQL), "select")
}

// outlastsRollback matches the statements whose mutants would leave the two servers in different states.
var outlastsRollback = regexp.MustCompile(`(?i)^\s*(begin|start|commit|end|rollback|abort|prepare|deallocate|copy)\b|setval|advisory`)

// tryMutants tries some mutants of a step, if the step itself is valid on both servers.
func (p *mutationPair) tryMutants(step pgdiff.Step, count int) {
	tokens, _ := grammar.Tokens(step.SQL)
	if len(tokens) < 2 || p.postgres.TxStatus() != 'I' || outlastsRollback.MatchString(step.SQL) {
		return
	}
	if want, got := p.try(p.postgres, step), p.try(p.simulator, step); want != nil || got != nil {
		return
	}
	hash := fnv.New64a() // a new statement in a script then leaves the others' mutants as they are
	_, _ = hash.Write([]byte(step.SQL))
	random := rand.New(rand.NewPCG(*mutationSeed, hash.Sum64()))
	for range count {
		mutant := mutate(step, tokens, random)
		want := p.try(p.postgres, mutant)
		if want != nil && (want.Code == "57014" || want.Code == "XX000") { // neither is a rule of SQL
			continue
		}
		got := p.try(p.simulator, mutant)
		if p.tried++; want != nil {
			p.refused++
		}
		switch {
		case want != nil && got == nil:
			p.t.Errorf("only PostgreSQL refuses, with %s %s:\n%s\nreplay: %s", want.Code, want.Message, mutant.SQL, p.replay)
		case got != nil && got.Code == "XX000":
			p.t.Errorf("the simulator fails with %s:\n%s\nreplay: %s", got.Message, mutant.SQL, p.replay)
		}
	}
}

// mutate drops or doubles a token, swaps or joins two, or puts a parameter with its value in the place of a literal.
func mutate(step pgdiff.Step, tokens []grammar.Token, random *rand.Rand) pgdiff.Step {
	text, i := step.SQL, random.IntN(len(tokens))
	literals := slices.DeleteFunc(slices.Clone(tokens), func(t grammar.Token) bool {
		return t.Kind != grammar.TokenNumber && (t.Kind != grammar.TokenString || t.Text[0] != '\'')
	})
	one := tokens[i]
	first, second := tokens[max(i, 1)-1], tokens[max(i, 1)]
	written := func(t grammar.Token) string { return text[t.Start:t.End] }
	switch kind := random.IntN(5); {
	case kind == 0 && len(literals) > 0:
		literal := literals[random.IntN(len(literals))]
		value := strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(literal.Text, "'"), "'"), "''", "'")
		step.Args = append(slices.Clip(step.Args), &value)
		step.SQL = fmt.Sprintf("%s$%d%s", text[:literal.Start], len(step.Args), text[literal.End:])
	case kind == 1:
		step.SQL = text[:one.End] + " " + text[one.Start:]
	case kind == 2:
		step.SQL = text[:first.Start] + " " + written(second) + " " + written(first) + " " + text[second.End:]
	case kind == 3 && first.End < second.Start:
		step.SQL = text[:first.End] + text[second.Start:]
	default:
		step.SQL = text[:one.Start] + " " + text[one.End:]
	}
	return step
}
