package client_test

import (
	"bytes"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

// oneShot yields a value when it is first asked, and then the zero value. It counts the calls.
type oneShot[T any] struct {
	value T
	calls *int
}

func (o *oneShot[T]) take() (value T) {
	*o.calls++
	value, o.value = o.value, value
	return value
}

type (
	onceValuer    struct{ oneShot[sqldriver.Value] }
	onceMarshaler struct{ oneShot[int] }
	onceInt64     struct{ oneShot[int64] }
	onceText      struct{ oneShot[string] }
	onceStringer  struct{ oneShot[string] }
	onceBytes     struct{ oneShot[[]byte] }
	onceRange     struct{ oneShot[int] }
)

func (o *onceValuer) Value() (sqldriver.Value, error) { return o.take(), nil }
func (o *onceMarshaler) MarshalJSON() ([]byte, error) { return fmt.Append(nil, o.take()), nil }
func (o *onceStringer) String() string                { return o.take() }
func (o *onceBytes) BytesValue() ([]byte, error)      { return o.take(), nil }
func (o *onceRange) IsNull() bool                     { return false }
func (o *onceRange) Bounds() (lower, upper any)       { return o.take(), 100 }

func (o *onceRange) BoundTypes() (lower, upper pgtype.BoundType) {
	return pgtype.Inclusive, pgtype.Exclusive
}

func (o *onceInt64) Int64Value() (pgtype.Int8, error) {
	return pgtype.Int8{Int64: o.take(), Valid: true}, nil
}

func (o *onceText) TextValue() (pgtype.Text, error) {
	return pgtype.Text{String: o.take(), Valid: true}, nil
}

func valueOnce(value any, calls *int) *onceValuer {
	return &onceValuer{oneShot[sqldriver.Value]{value, calls}}
}

// shifted adds 1 to each of its bytes, in place.
type shifted []byte

func (s shifted) Value() (sqldriver.Value, error) {
	for i := range s {
		s[i]++
	}
	return []byte(s), nil
}

// level has a method that pgx doesn't call for an integer.
type level int32

func (l level) String() string { return "level" }

// argumentCase is an argument for a column of one type, which may become another.
type argumentCase struct {
	name           string
	column, wider  string
	arg            func(calls *int) any
	want           string
	needsParamType bool
}

func argumentCases() []argumentCase {
	return []argumentCase{
		{"Valuer", "int", "bigint", func(n *int) any { return valueOnce(int64(7), n) }, "7", false},
		{"Valuer of a text", "text", "jsonb", func(n *int) any { return valueOnce("[7]", n) }, "[7]", false},
		{"Valuer of a Valuer", "int", "bigint", func(n *int) any { return valueOnce(valueOnce(int64(7), n), new(int)) }, "7", false},
		{"stream", "text", "varchar", func(*int) any { return streamedText{strings.NewReader("body")} }, "body", false},
		{"in place", "bytea", "bytea", func(*int) any { return shifted{1, 2} }, `\x0203`, false},
		{"in sql.Null", "int", "bigint", func(n *int) any { return sql.Null[any]{V: valueOnce(int64(7), n), Valid: true} }, "7", false},
		{"TextValuer", "text", "varchar", func(n *int) any { return &onceText{oneShot[string]{"seven", n}} }, "seven", false},
		{"Stringer", "text", "varchar", func(n *int) any { return &onceStringer{oneShot[string]{"seven", n}} }, "seven", false},
		{"Int64Valuer", "int", "bigint", func(n *int) any { return &onceInt64{oneShot[int64]{7, n}} }, "7", true},
		{"BytesValuer", "bytea", "bytea", func(n *int) any { return &onceBytes{oneShot[[]byte]{[]byte{7}, n}} }, `\x07`, true},
		{"RangeValuer", "int4range", "int4range", func(n *int) any { return &onceRange{oneShot[int]{7, n}} }, "[7,100)", true},
		{"Marshaler", "json", "jsonb", func(n *int) any { return &onceMarshaler{oneShot[int]{7, n}} }, "7", true},
		{"Marshaler in a map", "jsonb", "jsonb", func(n *int) any { return map[string]any{"a": &onceMarshaler{oneShot[int]{7, n}}} }, `{"a": 7}`, true},
		{"Marshalers", "json[]", "jsonb[]", func(n *int) any { return []*onceMarshaler{{oneShot[int]{7, n}}, nil} }, "{7,NULL}", true},
		{"Valuers", "int[]", "bigint[]", func(n *int) any { return []*onceValuer{valueOnce(int64(7), n)} }, "{7}", true},
		{"two dimensions", "int[]", "bigint[]", func(n *int) any { return [][]any{{valueOnce(int64(7), n)}, {8}} }, "{{7},{8}}", true},
		{"FlatArray", "int[]", "bigint[]", func(n *int) any { return pgtype.FlatArray[*onceInt64]{{oneShot[int64]{7, n}}} }, "{7}", true},
		{"NullInt64", "int", "bigint", func(*int) any { return &sql.NullInt64{Int64: 7, Valid: true} }, "7", false},
		{"Buffer", "text", "varchar", func(*int) any { return bytes.NewBufferString("seven") }, "seven", false},
		{"enum", "int", "bigint", func(*int) any { return new(level) }, "0", true},
		{"Range", "int4range", "int8range", func(*int) any {
			return &pgtype.Range[any]{Lower: 7, LowerType: pgtype.Inclusive, UpperType: pgtype.Unbounded, Valid: true}
		}, "[7,)", true},
	}
}

// argumentForms run a statement with one argument, and return its text.
func argumentForms() map[string]func(ctx context.Context, db *sql.DB, pool *cluster.Cluster, query string, arg any) (string, error) {
	return map[string]func(context.Context, *sql.DB, *cluster.Cluster, string, any) (string, error){
		"database/sql": func(ctx context.Context, db *sql.DB, _ *cluster.Cluster, query string, arg any) (got string, err error) {
			err = db.QueryRowContext(ctx, query, arg).Scan(&got)
			return got, err
		},
		"NamedArgs": func(ctx context.Context, _ *sql.DB, pool *cluster.Cluster, query string, arg any) (got string, err error) {
			err = pool.QueryRow(ctx, strings.ReplaceAll(query, "$1", "@v"), pgx.NamedArgs{"v": arg}).Scan(&got)
			return got, err
		},
		"batch": func(ctx context.Context, _ *sql.DB, pool *cluster.Cluster, query string, arg any) (got string, err error) {
			var batch pgx.Batch
			batch.Queue(strings.ReplaceAll(query, "$1", "@v"), pgx.NamedArgs{"v": arg}).QueryRow(func(row pgx.Row) error { return row.Scan(&got) })
			err = pool.SendBatch(ctx, &batch).Close()
			return got, err
		},
	}
}

func TestRetryAfterAConflictSendsTheFirstValue(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		_, err := drivertest.OpenPgx(t).Exec(`drop sequence if exists args_runs; create sequence args_runs;
			create or replace function args_echo(v anyelement) returns text language plpgsql as $$ begin
			if nextval('args_runs') % 2 = 1 then raise exception using errcode = '40P01'; end if;
			return v::text; end $$`)
		require.NoError(t, err)
		for _, mode := range drivertest.ExecModes {
			for form, run := range argumentForms() {
				db := drivertest.OpenShared(t, "default_query_exec_mode="+mode, "min_idle=0")
				pool := drivertest.ClusterOf(t, db)
				for _, c := range argumentCases() {
					if c.needsParamType && (mode == "exec" || mode == "simple_protocol") {
						continue
					}
					calls := 0
					got, err := run(t.Context(), db, pool, "select args_echo($1::"+c.column+")", c.arg(&calls))
					assert.NoError(t, err, "%s, %s: %s", mode, form, c.name)
					assert.Equal(t, c.want, got, "%s, %s: %s", mode, form, c.name)
					assert.LessOrEqual(t, calls, 1, "%s, %s: %s", mode, form, c.name)
				}
				require.NoError(t, db.Close())
			}
		}
	})
}

// The retry of a read runs in a read-only transaction, which the simple protocol sends as a batch.
func TestRetryAfterALostConnectionSendsTheFirstValue(t *testing.T) {
	for _, mode := range drivertest.ExecModes {
		drivertest.InVirtualTime(t, []string{"default_query_exec_mode=" + mode}, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
			for form, run := range argumentForms() {
				_, err := sim.CutAfter(simnode.Statements("select upper%"), 1)
				require.NoError(t, err)
				got, err := run(t.Context(), db, drivertest.ClusterOf(t, db), "select upper($1::text)", streamedText{strings.NewReader("body")})
				require.NoError(t, err)
				assert.Equal(t, "BODY", got, "%s, %s", mode, form)
			}
			sim.RequireFired(t)
		})
	}
}

// retyped has the statement described for one type, changes the column, and runs the statement with an argument.
func retyped(t *testing.T, other, db *sql.DB, form, from, to string, arg any) (string, error) {
	t.Helper()
	// The change of w makes the server refuse the old statement.
	run := func(arg any) (got string, err error) {
		if form == "batch" {
			var batch pgx.Batch
			batch.Queue("insert into args_retyped (v) values ($1) returning coalesce(v::text, ''), w", arg).QueryRow(func(row pgx.Row) error { return row.Scan(&got, nil) })
			err = drivertest.ClusterOf(t, db).SendBatch(t.Context(), &batch).Close()
			return got, err
		}
		err = db.QueryRow("insert into args_retyped (v) values ($1) returning coalesce(v::text, ''), w", arg).Scan(&got, new(any))
		return got, err
	}
	_, err := other.Exec("drop table if exists args_retyped; create table args_retyped (v " + from + ", w int)")
	require.NoError(t, err)
	_, err = db.Exec("deallocate all")
	require.NoError(t, err)
	_, err = run(nil)
	require.NoError(t, err)
	_, err = other.Exec("alter table args_retyped alter v type " + to + " using null, alter w type bigint")
	require.NoError(t, err)
	return run(arg)
}

func TestRetryAfterAChangeOfTypeSendsTheFirstValue(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		other, db := drivertest.OpenPgx(t), drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1")
		more := []argumentCase{
			{"too large for the old type", "int", "bigint", func(n *int) any { return valueOnce(int64(1)<<40, n) }, "1099511627776", true},
			{"rounded by the old type", "real", "float8", func(n *int) any { return valueOnce(1.23456789, n) }, "1.23456789", true},
			{"Marshaler in a struct", "json", "jsonb", func(n *int) any { return struct{ A any }{&onceMarshaler{oneShot[int]{7, n}}} }, `{"A": 7}`, true},
			{"enums", "int[]", "jsonb", func(*int) any { return []level{7} }, "[7]", true},
		}
		for _, form := range []string{"statement", "batch"} {
			for _, c := range slices.Concat(argumentCases(), more) {
				calls := 0
				got, err := retyped(t, other, db, form, c.column, c.wider, c.arg(&calls))
				assert.NoError(t, err, "%s: %s", form, c.name)
				assert.Equal(t, c.want, got, "%s: %s", form, c.name)
				assert.LessOrEqual(t, calls, 1, "%s: %s", form, c.name)
			}
			_, err := retyped(t, other, db, form, "int4range", "int8range", &onceRange{oneShot[int]{7, new(int)}})
			require.ErrorContains(t, err, "the parameter's type has changed", form)
			require.True(t, cluster.OutcomeOf(err).SafeToRepeat(), form)
		}
	})
}

// argsTracer records the arguments of the last statement.
type argsTracer struct{ args []any }

func (a *argsTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if strings.Contains(data.SQL, "upper") {
		a.args = data.Args
	}
	return ctx
}

func (*argsTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestTracerGetsTheProgramsArgument(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, mode := range drivertest.ExecModes {
			tracer := new(argsTracer)
			db := drivertest.OpenWith(t, drivertest.WithParams(drivertest.SharedDSN(t), "default_query_exec_mode="+mode), func(c *cluster.Config) {
				c.Nodes[0].Conn.Tracer = tracer
			})
			arg := streamedText{strings.NewReader("body")}
			_, err := db.Exec("select upper($1::text)", arg)
			require.NoError(t, err)
			require.Equal(t, arg, tracer.args[len(tracer.args)-1], mode)
		}
	})
}

// countingSource yields the numbers up to 10.
type countingSource struct{ n int }

func (s *countingSource) Next() bool             { s.n++; return s.n <= 10 }
func (s *countingSource) Values() ([]any, error) { return []any{s.n}, nil }
func (s *countingSource) Err() error             { return nil }

func copySources() map[string]func() pgx.CopyFromSource {
	return map[string]func() pgx.CopyFromSource{
		"CopyFromRows": func() pgx.CopyFromSource { return pgx.CopyFromRows(slices.Repeat([][]any{{1}}, 10)) },
		"CopyFromSlice": func() pgx.CopyFromSource {
			return pgx.CopyFromSlice(10, func(i int) ([]any, error) { return []any{i}, nil })
		},
		"CopyFromFunc": func() pgx.CopyFromSource {
			s := new(countingSource)
			return pgx.CopyFromFunc(func() ([]any, error) {
				if !s.Next() {
					return nil, nil
				}
				return s.Values()
			})
		},
		"the program's own": func() pgx.CopyFromSource { return new(countingSource) },
		"sqlc's":            func() pgx.CopyFromSource { return &sliceIterator{rows: make([]int, 10)} },
	}
}

// copyLoops run work in a transaction, and again after a conflict.
func copyLoops(pool *cluster.Cluster) map[string]func(ctx context.Context, work func(context.Context, pgx.Tx) error) error {
	type copyFunc = func(context.Context, pgx.Tx) error
	return map[string]func(context.Context, copyFunc) error{
		"RunTx": func(ctx context.Context, work copyFunc) error { return pool.RunTx(ctx, nil, work) },
		"RunTx, with the outer context": func(ctx context.Context, work copyFunc) error {
			return pool.RunTx(ctx, nil, func(_ context.Context, tx pgx.Tx) error { return work(ctx, tx) })
		},
		"RunTx, whose function hides the error": func(ctx context.Context, work copyFunc) error {
			return pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
				_ = work(ctx, tx)
				return nil
			})
		},
		"Retry": func(ctx context.Context, work copyFunc) error {
			return cluster.Retry(ctx, nil, func(ctx context.Context) error {
				return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return work(ctx, tx) })
			})
		},
		"RunTx inside Retry": func(ctx context.Context, work copyFunc) error {
			single := &cluster.RunOptions{MaxAttempts: 1}
			return cluster.Retry(ctx, nil, func(ctx context.Context) error { return pool.RunTx(ctx, single, work) })
		},
	}
}

func TestCopyFromASourceOfAnEarlierAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, pool := openSimulated(t, "")
		exec(t.Context(), t, pool, "create table copied (n int)")
		for loop, run := range copyLoops(pool) {
			// copied lets the first attempt conflict, and returns the number of rows in the end.
			copied := func(mayBeStream bool, source func() pgx.CopyFromSource) (rows int, err error) {
				exec(t.Context(), t, pool, "delete from copied")
				_, err = sim.Fail(simnode.Statements("select 1234"), sqlstate.SerializationFailure, 1)
				require.NoError(t, err)
				err = run(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
					copyCtx := ctx
					if mayBeStream {
						copyCtx = cluster.WithIdempotent(ctx)
					}
					if _, err := tx.CopyFrom(copyCtx, pgx.Identifier{"copied"}, []string{"n"}, source()); err != nil {
						return err
					}
					return errorOnly(tx.Exec(ctx, "select 1234"))
				})
				require.NoError(t, pool.QueryRow(t.Context(), "select count(*) from copied").Scan(&rows))
				return rows, err
			}
			for name, create := range copySources() {
				outside, mayBeStream := create(), name == "CopyFromFunc" || name == "the program's own"
				rows, err := copied(mayBeStream, func() pgx.CopyFromSource { return outside })
				assert.ErrorContains(t, err, "create the source inside the function", "%s: %s", loop, name)
				assert.Zero(t, rows, "%s: %s", loop, name)

				rows, err = copied(mayBeStream, create)
				require.NoError(t, err, "%s: %s", loop, name)
				require.Equal(t, 10, rows, "%s: %s", loop, name)
			}

			rewound := new(countingSource)
			rows, err := copied(true, func() pgx.CopyFromSource { rewound.n = 0; return rewound })
			require.NoError(t, err, loop)
			require.Equal(t, 10, rows, loop)

			rewoundFunc := pgx.CopyFromFunc(func() ([]any, error) {
				if !rewound.Next() {
					return nil, nil
				}
				return rewound.Values()
			})
			rows, err = copied(true, func() pgx.CopyFromSource { rewound.n = 0; return rewoundFunc })
			require.NoError(t, err, loop)
			require.Equal(t, 10, rows, loop)

			empty := pgx.CopyFromRows(nil)
			_, err = copied(false, func() pgx.CopyFromSource { return empty })
			require.NoError(t, err, loop)
		}
	})
}

// The rows of a COPY outside the transaction aren't rolled back with it, so none are missing.
func TestCopyFromASourceThatAnEarlierAttemptHasCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, pool := openSimulated(t, "")
		exec(t.Context(), t, pool, "create table copied (n int)")
		_, err := sim.Fail(simnode.Statements("select 1234"), sqlstate.SerializationFailure, 1)
		require.NoError(t, err)
		source := pgx.CopyFromRows([][]any{{1}, {2}})
		var counts []int64
		require.NoError(t, pool.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
			n, err := pool.CopyFrom(ctx, pgx.Identifier{"copied"}, []string{"n"}, source)
			if err != nil {
				return err
			}
			counts = append(counts, n)
			return errorOnly(tx.Exec(ctx, "select 1234"))
		}))
		require.Equal(t, []int64{2, 0}, counts)
	})
}
