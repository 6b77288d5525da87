package sql_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestSchemasOnEveryNodeAndAfterRestarts(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		a, b := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, a, "create schema app; create schema gone; create table app.t (id serial primary key, v text default 'x')")
		simbed.Exec(t, b, "insert into app.t default values; drop schema gone; set search_path = app")
		require.Equal(t, "x", simbed.Value(t, b, "select v from t where app.t.id = 1"))
		holds := func() {
			t.Helper()
			for n := range sim.Nodes() {
				conn := simbed.Connect(t, sim, n+1)
				simbed.Fails(t, conn, "42P06", "create schema app")
				simbed.Fails(t, conn, "3F000", "drop schema gone")
				simbed.Fails(t, conn, "2BP01", "drop schema app")
				require.Equal(t, "1", simbed.Value(t, conn, "select count(*) from app.t"))
			}
			simbed.EqualCaches(t, sim)
		}
		holds()
		for n := range sim.Nodes() {
			sim.Node(n + 1).Kill()()
			simbed.Ready(t, sim)
			thaw := sim.Node(n + 1).Freeze()
			virtualtime.Sleep(500 * time.Millisecond)
			thaw()
			simbed.Ready(t, sim)
		}
		holds()
		var starts []simnode.Undo
		for _, n := range sim.Nodes() {
			starts = append(starts, n.Kill())
		}
		for _, start := range starts {
			start()
		}
		simbed.Ready(t, sim)
		holds()
	})
}

func TestTwoNodesCreateTheSame(t *testing.T) {
	for what, ddl := range map[string]string{
		"schema":       "create schema same",
		"table":        "create table app.same (id int primary key)",
		"table in one": "create schema if not exists same; create table same.t (id int primary key)",
	} {
		t.Run(what, func(t *testing.T) {
			simbed.Apart(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
				conns := []*pgx.Conn{simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 3)}
				simbed.Exec(t, conns[0], "create schema app")
				for _, conn := range conns {
					simbed.Exec(t, conn, "begin; "+ddl)
				}
				errs := make([]error, len(conns))
				var commits sync.WaitGroup
				for i, conn := range conns {
					// Ends with the answer to COMMIT.
					commits.Go(func() { _, errs[i] = conn.Exec(context.Background(), "commit") })
				}
				commits.Wait()
				won := 0
				for _, err := range errs {
					require.Contains(t, []string{"", "40001"}, simbed.SQLState(err))
					if err == nil {
						won++
					}
				}
				require.LessOrEqual(t, won, 1, "%v", errs)
				if won == 0 {
					simbed.Exec(t, conns[2], ddl)
				}
				simbed.Exec(t, conns[0], "begin")
				_, err := conns[0].Exec(context.Background(), ddl)
				require.Contains(t, []string{"42P06", "42P07"}, simbed.SQLState(err))
				simbed.EqualCaches(t, sim)
			})
		})
	}
}

// A schema never goes while something is being made in it elsewhere, and nothing is
// ever in a schema that is gone.
func TestCreateInASchemaThatAnotherNodeDrops(t *testing.T) {
	for _, order := range []string{"create first", "drop first"} {
		for _, drop := range []string{"drop schema app", "drop schema app cascade"} {
			t.Run(order+", "+drop, func(t *testing.T) {
				simbed.Apart(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
					creator, dropper := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
					simbed.Exec(t, creator, "create schema app")
					simbed.Exec(t, creator, "begin; create table app.t (id int primary key); insert into app.t values (1)")
					simbed.Exec(t, dropper, "begin; "+drop)
					first, second := creator, dropper
					if order == "drop first" {
						first, second = dropper, creator
					}
					simbed.Exec(t, first, "commit")
					e := simbed.Fails(t, second, "40001", "commit")
					require.Regexp(t, `Conflict on (schema "app"|relation with OID \d+)`, e.Detail)
					probe := simbed.Connect(t, sim, 3)
					if order == "create first" {
						require.Equal(t, "1", simbed.Value(t, probe, "select count(*) from app.t"))
					} else {
						simbed.Fails(t, probe, "42P01", "select * from app.t")
						simbed.Exec(t, probe, "create schema app; create table app.t (other int)")
					}
					simbed.EqualCaches(t, sim)
				})
			})
		}
	}
}

func TestWritesInASchemaThatAnotherNodeDrops(t *testing.T) {
	simbed.Apart(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		writer, dropper := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, writer, "create schema app; create table app.t (id int primary key)")
		simbed.Exec(t, writer, "begin; insert into app.t values (1)")
		simbed.Exec(t, dropper, "drop schema app cascade")
		simbed.Fails(t, writer, "40001", "commit")
		simbed.Fails(t, writer, "42P01", "insert into app.t values (1)")
		simbed.EqualCaches(t, sim)
	})
}

// The second waits for the first, and then sees what it did.
func TestCreateAndDropOfASchemaWait(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		one, two := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, one, "create schema app")
		simbed.Exec(t, one, "begin; create table app.t (id int)")
		dropped := waits(t, two, "drop schema app")
		simbed.Exec(t, one, "commit")
		e := simbed.ServerError(t, dropped(), "2BP01")
		require.Equal(t, "table app.t depends on schema app", e.Detail)

		simbed.Exec(t, one, "begin; create table app.u (id int)")
		dropped = waits(t, two, "drop schema app cascade")
		simbed.Exec(t, one, "commit")
		require.NoError(t, dropped())
		simbed.Fails(t, one, "3F000", "create table app.u (id int)")

		simbed.Exec(t, one, "create schema app")
		simbed.Exec(t, one, "begin; drop schema app")
		created := waits(t, two, "create table app.t (id int)")
		simbed.Exec(t, one, "commit")
		simbed.ServerError(t, created(), "3F000")

		simbed.Exec(t, one, "begin; create schema app")
		created = waits(t, two, "create schema app")
		simbed.Exec(t, one, "rollback")
		require.NoError(t, created())
		simbed.Exec(t, one, "begin; drop schema app; create schema app")
		created = waits(t, two, "create schema if not exists app; create table app.t (id int)")
		simbed.Exec(t, one, "commit")
		require.NoError(t, created())
		simbed.EqualCaches(t, sim)
	})
}

// Clients on every node create and drop the same schemas and tables: what is left
// stands in a schema that is there, on every node alike.
func TestSchemaRace(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for seed := uint64(1); seed <= 4; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{Seed: seed, Latency: time.Millisecond, Jitter: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
				schemaRace(t, sim, seed)
			})
		})
	}
}

func schemaRace(t *testing.T, sim *simnode.Sim, seed uint64) {
	var clients sync.WaitGroup
	done := make([]map[string]int, 6)
	for i := range done {
		conn, random := simbed.Connect(t, sim, 1+i%3), rand.New(rand.NewPCG(seed, uint64(i)))
		done[i] = map[string]int{}
		// Ends after its statements.
		clients.Go(func() {
			for range 60 {
				schema, table := "s"+string(rune('a'+random.IntN(2))), "t"+string(rune('a'+random.IntN(2)))
				sql := []string{
					"create schema " + schema, "drop schema " + schema, "drop schema " + schema + " cascade",
					fmt.Sprintf("create table %s.%s (id serial primary key)", schema, table),
					fmt.Sprintf("drop table %s.%s", schema, table),
					fmt.Sprintf("insert into %s.%s default values", schema, table),
				}[random.IntN(6)]
				_, err := conn.Exec(context.Background(), sql)
				code := simbed.SQLState(err)
				switch code {
				case "", "42P06", "3F000", "2BP01", "42P07", "42P01", "40P01":
				default:
					t.Errorf("%s: %v", sql, err)
				}
				done[i][code]++
			}
		})
	}
	clients.Wait()
	total := map[string]int{}
	for _, counts := range done {
		for code, n := range counts {
			total[code] += n
		}
	}
	t.Logf("SQLSTATEs: %v (replay: go test ./simnode/internal/sql -run 'TestSchemaRace/seed=%d')", total, seed)
	require.Positive(t, total[""])
	require.Positive(t, total["42P06"], "a race without a loser is none")
	probe := simbed.Connect(t, sim, 2)
	for _, schema := range []string{"sa", "sb"} {
		_, err := probe.Exec(context.Background(), "drop schema "+schema+" cascade")
		require.Contains(t, []string{"", "3F000"}, simbed.SQLState(err))
		for _, table := range []string{"ta", "tb"} {
			simbed.Fails(t, probe, "42P01", fmt.Sprintf("select * from %s.%s", schema, table))
		}
		// Every name is free again: nothing was left behind without a schema.
		simbed.Exec(t, probe, "create schema "+schema)
		for _, table := range []string{"ta", "tb"} {
			simbed.Exec(t, probe, fmt.Sprintf("create table %s.%s (id serial primary key)", schema, table))
		}
	}
	simbed.EqualCaches(t, sim)
}
