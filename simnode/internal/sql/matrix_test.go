package sql_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/sqltest/pgdiff"
)

// A subject is a line of testdata/matrix/types.txt: a type and its literals.
type subject []string

// steps makes the statements of a use for the subject. The name of the use is their Session.
func (s subject) steps(use string, lines ...string) (steps []pgdiff.Step) {
	fill := strings.NewReplacer("$T", s[0], "$A", s[1], "$B", s[2], "$C", s[3], "$X", s[4])
	for _, line := range lines {
		step := pgdiff.Step{Session: use, SQL: fill.Replace(line), Unordered: !strings.Contains(line, "base order by") && !strings.Contains(line, "t order by")}
		if strings.Contains(line, "$1") && !strings.HasPrefix(line, "create") && !strings.HasPrefix(line, "prepare") {
			arg := strings.Trim(s[1], "'")
			step.Args = []*string{&arg}
		}
		steps = append(steps, step)
	}
	return steps
}

// script gives each use a schema of its own.
func (s subject) script(uses []string) []pgdiff.Step {
	steps := s.steps("base", "set timezone to 'UTC'", "create schema base", "create table base.base (id int, v $T)",
		"insert into base.base values (1, $A), (2, $B), (3, $C), (4, $A)", "insert into base.base values (5, null)")
	for i, use := range uses {
		lines := strings.Split(strings.TrimSpace(use), "\n")
		name := strings.TrimPrefix(lines[0], "-- ")
		lines[0] = fmt.Sprintf("create schema use%d; grant usage on schema use%[1]d to reader; set search_path to use%[1]d, base, public", i)
		steps = append(steps, s.steps(name, lines...)...)
	}
	return steps
}

func matrixFile(t *testing.T, name string) string {
	text, err := os.ReadFile("testdata/matrix/" + name)
	require.NoError(t, err)
	return strings.TrimSpace(string(text))
}

// answers runs steps in one session.
func answers(t *testing.T, conn *pgconn.PgConn, steps []pgdiff.Step) []pgdiff.Outcome {
	steps = slices.Clone(steps)
	for i := range steps {
		steps[i].Session = ""
	}
	all, err := pgdiff.Run(t.Context(), func(context.Context) (*pgconn.PgConn, error) { return conn, nil }, pgdiff.Simple, steps)
	require.NoError(t, err)
	return levelled(all)
}

// transfers sends the values of base out and in again: by COPY in each format, and as binary
// results and parameters. Binary forms can hold OIDs of types, so only their lengths are told.
func transfers(t *testing.T, conn *pgconn.PgConn) (told []string) {
	defer conn.Close(t.Context())
	query := func(sql string, args [][]byte, format int16) [][][]byte {
		r := conn.ExecParams(t.Context(), sql, args, nil, []int16{1}, []int16{format}).Read()
		told = append(told, sql+": "+simbed.CodeOf(r.Err))
		return r.Rows
	}
	query("create table base.back (like base.base)", nil, 0)
	for _, format := range []string{"text", "csv", "binary"} {
		var data bytes.Buffer
		_, out := conn.CopyTo(t.Context(), &data, "copy base.base to stdout (format "+format+")")
		size := data.Len()
		_, in := conn.CopyFrom(t.Context(), &data, "copy base.back from stdin (format "+format+")")
		told = append(told, fmt.Sprint(format, size, simbed.CodeOf(out), simbed.CodeOf(in)))
	}
	for _, row := range query("select id, v from base.base order by id", nil, 1) {
		query("insert into base.back values ($1, $2)", row, 0)
	}
	return append(told, fmt.Sprintf("%q", query("select b::text from base.back b order by 1", nil, 0)))
}

// Each type has PostgreSQL's answers in each use. Below depth long, a sample of the pairs is run.
func TestTypesInUses(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server, schema := referee(t), matrixFile(t, "schema.sql")
	onServer := func(t *testing.T) *pgconn.PgConn {
		conn, err := pgconn.Connect(t.Context(), server.DSN())
		require.NoError(t, err)
		return conn
	}
	setup := []pgdiff.Step{{SQL: schema + "; create role reader"}}
	answers(t, onServer(t), setup)
	lines, uses := strings.Split(matrixFile(t, "types.txt"), "\n")[1:], strings.Split(matrixFile(t, "uses.sql"), "\n\n")[1:]
	random := rand.New(rand.NewPCG(1, 1))
	if !longtest.AtLeast(t, longtest.Long) {
		lines = sample(random, lines, 10)
	}
	for _, line := range lines {
		s, uses := subject(strings.Split(line, " | ")), uses
		if !longtest.AtLeast(t, longtest.Long) {
			uses = sample(random, uses, 8)
		}
		t.Run(s[0], func(t *testing.T) {
			steps := s.script(uses)
			want, moved := answers(t, onServer(t), steps), transfers(t, onServer(t))
			again := reading(steps)
			kept := answers(t, onServer(t), again)
			answers(t, onServer(t), []pgdiff.Step{{SQL: dropUses}})
			synctest.Test(t, func(t *testing.T) {
				sim := simbed.Start(t, simnode.Config{InMemory: true, ServerVersion: refereeVersion})
				answers(t, simbed.Connect(t, sim, 1).PgConn(), setup)
				void := judge(t, s, steps, want, answers(t, simbed.Connect(t, sim, 1).PgConn(), steps), map[string]bool{})
				assert.Equal(t, moved, transfers(t, simbed.Connect(t, sim, 1).PgConn()))
				simbed.Exec(t, simbed.Connect(t, sim, 2), "create database copy template postgres")
				judge(t, s, again, kept, answers(t, into(t, sim, 3, "copy").PgConn(), again), void)
				for pair := range strings.SplitSeq(matrixFile(t, "known.txt"), "\n") {
					if use, listed := strings.CutSuffix(pair, " | "+s[0]); listed && longtest.AtLeast(t, longtest.Long) {
						assert.Contains(t, void, use, "%s is in known.txt, and no longer differs", pair)
					}
				}
			})
		})
	}
}

const dropUses = `do $$ declare s name; begin
	for s in select nspname from pg_namespace where nspname ~ '^(use|base)' loop execute format('drop schema %I cascade', s); end loop;
end $$`

func sample(random *rand.Rand, all []string, n int) []string {
	all = slices.Clone(all)
	random.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
	return all[:n]
}

// reading returns the queries among steps that read what their use has made, with their settings.
func reading(steps []pgdiff.Step) (queries []pgdiff.Step) {
	made := map[string]bool{}
	for _, step := range steps {
		if at := strings.Index(step.SQL, "set search_path"); at >= 0 || strings.HasPrefix(step.SQL, "set timezone") {
			queries = append(queries, pgdiff.Step{Session: step.Session, SQL: step.SQL[max(at, 0):]})
		} else if strings.HasPrefix(step.SQL, "create") {
			made[step.Session] = true
		} else if made[step.Session] && strings.HasPrefix(step.SQL, "select") {
			queries = append(queries, step)
		}
	}
	return queries
}

// unsupported reports whether unsupported.txt, which has these entries, lists a step of the subject.
func (s subject) unsupported(entries []string, step pgdiff.Step) bool {
	return slices.ContainsFunc(entries, func(entry string) bool {
		lines := strings.Split(entry, "\n")
		use, statement, types := lines[0], lines[1], strings.Split(lines[2], " | ")
		return use == step.Session && slices.Contains(types, s[0]) && s.steps(use, statement)[0].SQL == step.SQL
	})
}

// judge reports the differences that known.txt and unsupported.txt don't list. It adds each use that
// differs to void: as true if the rest of the use is void, since the statement has written.
func judge(t *testing.T, s subject, steps []pgdiff.Step, want, got []pgdiff.Outcome, void map[string]bool) map[string]bool {
	known := strings.Split(matrixFile(t, "known.txt"), "\n")
	entries := strings.Split(matrixFile(t, "unsupported.txt"), "\n\n")[1:]
	for i, step := range steps {
		if void[step.Session] {
			continue
		}
		found, unsupported := pgdiff.Compare(steps[i:i+1], want[i:], got[i:], pgdiff.Options{}), s.unsupported(entries, step)
		if len(found) == 0 {
			assert.False(t, unsupported, "%s | %s is in unsupported.txt, and no longer differs", s[0], step.SQL)
			continue
		}
		void[step.Session] = !strings.HasPrefix(step.SQL, "select") && !strings.HasPrefix(step.SQL, "create index")
		w, g := want[i].Results[len(want[i].Results)-1], got[i].Results[len(got[i].Results)-1]
		report := t.Errorf
		// PostgreSQL finds no operators for a domain over an enum; see differences.sql.
		listed := slices.Contains(known, step.Session+" | "+s[0]) ||
			s[0] == "d_enum" && (w.SQLState == "42883" || w.SQLState == "42804")
		if g.SQLState == "0A000" {
			listed = unsupported
		}
		if listed {
			report = t.Logf
		}
		if w.SQLState != g.SQLState {
			report("%s | %s | %s\n\tPostgreSQL: %s %s\n\tsimulator: %s %s", s[0], step.Session, step.SQL, w.SQLState, w.Message, g.SQLState, g.Message)
		} else {
			report("%s | %s | %s\n\tPostgreSQL: %s\n\tsimulator: %s", s[0], step.Session, step.SQL, found[0].Left, found[0].Right)
			void[step.Session] = void[step.Session] || strings.HasPrefix(step.SQL, "select * from t")
		}
	}
	return void
}
