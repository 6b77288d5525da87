package sql_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const shiftsSchema = `create table shifts (id int primary key, day bigint, n int);
	create index on shifts (day);
	insert into shifts select i, i % 4, 0 from generate_series(0, 7) i`

// shiftStatement reads or writes by a key, by an index, by a range or by a scan.
func shiftStatement(r *rand.Rand) string {
	id, day := r.IntN(12), r.IntN(5)
	forms := []string{
		fmt.Sprintf("select * from shifts where id = %d", id),
		fmt.Sprintf("select * from shifts where day = %d order by n, id", day),
		fmt.Sprintf("select sum(n) from shifts where id between %d and %d", id, id+2),
		fmt.Sprintf("savepoint s; select count(*) from shifts where day > %d; rollback to s", day),
		fmt.Sprintf("insert into shifts values (%d, %d, 1) on conflict do nothing", id, day),
		fmt.Sprintf("insert into shifts values (%d, %d, 1) on conflict (id) do update set n = shifts.n + 1", id, day),
		fmt.Sprintf("update shifts set day = %d where id = %d", day, id),
		fmt.Sprintf("delete from shifts where id = %d", id),
	}
	return forms[r.IntN(len(forms))]
}

// answerTo gives rows and tags as one text.
func answerTo(t *testing.T, conn *pgx.Conn, sql string) (text string, err error) {
	results, err := conn.PgConn().Exec(t.Context(), sql).ReadAll()
	for _, r := range results {
		text += fmt.Sprintf("%s %s;", r.Rows, r.CommandTag)
	}
	return text, err
}

// interleave runs random transactions on three nodes, and each one that commits again, alone,
// on a copy. It stops at the first answer that differs there.
func interleave(t *testing.T, level string, seed uint64) (commits int, anomaly string) {
	sim := simbed.Start(t, simnode.Config{InMemory: true})
	alone, conns := simbed.Connect(t, sim, 1), []*pgx.Conn{simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 3)}
	simbed.Exec(t, alone, shiftsSchema+"; create table log (n int); create schema copy; set search_path = copy;"+shiftsSchema)
	r := rand.New(rand.NewPCG(seed, 0))
	var ran [3][][2]string
	for range 1500 {
		i, sql := r.IntN(3), shiftStatement(r)
		if ran[i] == nil { // it writes, so its place in the serial order is its commit
			simbed.Exec(t, conns[i], "begin isolation level "+level+"; insert into log values (1)")
		} else if len(ran[i]) == 2 {
			sql = "commit"
		}
		got, err := answerTo(t, conns[i], sql)
		switch {
		case err != nil:
			require.Equal(t, "40001", simbed.SQLState(err), sql)
			simbed.Exec(t, conns[i], "rollback")
			ran[i] = nil
		case sql == "commit":
			simbed.Exec(t, alone, "begin")
			for _, step := range ran[i] {
				if want, _ := answerTo(t, alone, step[0]); want != step[1] {
					return commits, fmt.Sprintf("%s gave %s, and alone %s", step[0], step[1], want)
				}
			}
			simbed.Exec(t, alone, "commit")
			commits, ran[i] = commits+1, nil
		default:
			ran[i] = append(ran[i], [2]string{sql, got})
		}
	}
	return commits, ""
}

func TestSerializable(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for seed := range uint64(3) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				commits, anomaly := interleave(t, "serializable", seed)
				require.Empty(t, anomaly, "replay: go test ./simnode/internal/sql -run %s", t.Name())
				require.Greater(t, commits, 200)
				_, anomaly = interleave(t, "repeatable read", seed)
				require.NotEmpty(t, anomaly, "the oracle finds nothing")
			})
		})
	}
}

// Of two transactions that book a day if it is free, both commit only if the days differ.
func TestSerializableConflictsAreNarrow(t *testing.T) {
	for day, want := range map[int]string{10: "40001", 11: ""} {
		synctest.Test(t, func(t *testing.T) {
			const book = `begin isolation level serializable;
				insert into shifts select %d, %d, 0 where not exists (select from shifts where day = %[2]d)`
			sim := simbed.Start(t, simnode.Config{InMemory: true})
			one, two := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
			simbed.Exec(t, one, shiftsSchema)
			simbed.Exec(t, one, fmt.Sprintf(book, 100, 10))
			simbed.Exec(t, two, fmt.Sprintf(book, 101, day))
			simbed.Exec(t, one, "commit")
			_, err := two.Exec(t.Context(), "commit")
			require.Equal(t, want, simbed.SQLState(err))
		})
	}
}
