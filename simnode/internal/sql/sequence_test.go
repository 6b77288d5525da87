package sql_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// inTurn runs a query on one node after the other, and joins the values.
func inTurn(t *testing.T, sim *simnode.Sim, times int, sql string) string {
	conns := []*pgx.Conn{simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 3)}
	var got []string
	for i := range times {
		got = append(got, simbed.Value(t, conns[i%3], sql))
	}
	return strings.Join(got, " ")
}

func TestOrderOfASequenceAcrossNodes(t *testing.T) {
	for _, c := range []struct {
		blocks      bool
		setup, want string
	}{
		{false, "", "1 2 3 4 5 6"},
		{false, "alter sequence u_id_seq cache 3", "1 4 7 2 5 8"},
		{false, "select setval('u_id_seq', 10)", "11 12 13 14 15 16"},
		{false, "select nextval('u_id_seq'); commit; begin; truncate u restart identity; rollback", "2 3 4 5 6 7"},
		{true, "", "1 9 17 2 10 18"},
		{true, "select nextval('u_id_seq'); select setval('u_id_seq', 100)", "101 109 117 102 110 118"},
	} {
		t.Run(fmt.Sprint(c.blocks, " ", c.setup), func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{SequenceBlocks: c.blocks}, func(t *testing.T, sim *simnode.Sim) {
				simbed.Exec(t, simbed.Connect(t, sim, 2), "create table u (id serial primary key);"+c.setup)
				assert.Equal(t, c.want, inTurn(t, sim, 6, "insert into u default values returning id"))
			})
		})
	}
}

// Sessions on all nodes draw beside changes of the sequence, and then beside faults too. No value
// comes twice, and without a fault no nextval fails.
func TestNoValueComesTwice(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, cfg := range []simnode.Config{{}, {SequenceBlocks: true}, {Mode: simnode.Eventual}} {
		synctest.Test(t, func(t *testing.T) {
			cfg.InMemory = true
			sim := simbed.Start(t, cfg)
			definer := simbed.Connect(t, sim, 1)
			simbed.Exec(t, definer, "create sequence s")
			simbed.EqualCaches(t, sim)
			var seen sync.Map
			draw := func(node int, faults bool) {
				conn, err := simbed.Open(sim, node)
				for i := 0; err == nil && i < 20; i++ {
					var v int64
					if err = conn.QueryRow(t.Context(), "select nextval('s') from pg_sleep(0.02)").Scan(&v); err == nil {
						_, twice := seen.LoadOrStore(v, true)
						assert.False(t, twice, "%d comes twice", v)
					}
				}
				if assert.True(t, err == nil || faults, err); conn != nil {
					_ = conn.Close(t.Context())
				}
			}
			for i, fault := range []func() simnode.Undo{nil, nil, sim.Node(2).Kill, sim.Node(3).Freeze, sim.Node(2).Isolate, nil} {
				var wg sync.WaitGroup
				for n := range 9 {
					wg.Go(func() { draw(1+n%3, fault != nil) }) // ends after its values
				}
				simbed.Exec(t, definer, fmt.Sprintf("select pg_sleep(0.05); alter sequence s as integer cache %d; select pg_sleep(0.1)", 1+i%2))
				if fault != nil {
					undo := fault()
					time.Sleep(time.Second)
					undo()
				}
				wg.Wait()
				simbed.Ready(t, sim)
			}
		})
	}
}

// nextval and the changes of its sequence wait for each other's transactions, on any node.
func TestNextvalWaitsForChanges(t *testing.T) {
	for _, c := range []struct{ first, end, second, want string }{
		{"alter sequence u_id_seq as integer", "commit", "select nextval('u_id_seq')", "2"},
		{"alter sequence u_id_seq increment 10; select nextval('u_id_seq')", "rollback", "select nextval('u_id_seq')", "2"},
		{"alter sequence u_id_seq restart 50", "commit", "insert into u default values returning id", "50"},
		{"truncate u restart identity", "commit", "select nextval('u_id_seq')", "1"},
		{"truncate u restart identity", "rollback", "insert into u default values returning id", "2"},
		{"alter sequence u_id_seq restart 50", "commit", "alter sequence u_id_seq increment 2; select nextval('u_id_seq')", "50"},
		{"select nextval('u_id_seq')", "commit", "alter sequence u_id_seq increment 2; select nextval('u_id_seq')", "4"},
		{"drop table u", "commit", "select nextval('u_id_seq')", "42P01"},
	} {
		t.Run(c.first+"; "+c.end, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				a, b := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
				simbed.Exec(t, a, "create table u (id bigserial); insert into u default values; commit; begin;"+c.first)
				var wg sync.WaitGroup
				wg.Go(func() { // ends with the transaction
					_, err := a.Exec(t.Context(), "select pg_sleep(1);"+c.end)
					assert.NoError(t, err)
				})
				began := time.Now()
				results, err := b.PgConn().Exec(t.Context(), c.second).ReadAll()
				got := simbed.SQLState(err)
				if err == nil {
					got = string(results[len(results)-1].Rows[0][0])
				}
				assert.Equal(t, c.want, got)
				assert.GreaterOrEqual(t, time.Since(began), time.Second)
				wg.Wait()
			})
		})
	}
}

// The counters stand for the storage: they outlive all nodes, and a node needs the storage to draw.
func TestSequencesNeedTheStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{InMemory: true})
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, "create sequence s; commit; begin isolation level repeatable read; select nextval('s')")
		var stopped []simnode.Undo
		for az := 1; az <= 3; az++ {
			undo, err := sim.StopAZ(az)
			require.NoError(t, err)
			stopped = append(stopped, undo)
		}
		time.Sleep(time.Second)
		simbed.Fails(t, conn, "57P03", "select nextval('s')")
		for _, undo := range stopped {
			undo()
		}
		for _, n := range sim.Nodes() {
			n.Kill()
		}
		for _, n := range sim.Nodes() {
			require.NoError(t, n.Start())
		}
		simbed.Ready(t, sim)
		assert.Equal(t, "2 3 4", inTurn(t, sim, 3, "select nextval('s')"))
	})
}
