package simnode_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const (
	promoteAfter  = 2 * time.Second
	endpointDelay = 3 * time.Second
)

func singleWriter() simnode.Config {
	return simnode.Config{SingleWriter: true, PromoteAfter: promoteAfter, EndpointDelay: endpointDelay}
}

// nodeBehind connects to an address and returns the number of the node there; "" if none answers.
func nodeBehind(addr string, dial func(context.Context, string, string) (net.Conn, error)) string {
	cfg, err := pgx.ParseConfig("postgres://postgres@" + addr + "/postgres?sslmode=disable")
	if err != nil {
		return err.Error()
	}
	if dial != nil {
		cfg.DialFunc, cfg.ConnectTimeout = dial, 100*time.Millisecond
	}
	conn, err := pgx.ConnectConfig(context.Background(), cfg)
	if err != nil {
		return ""
	}
	defer conn.Close(context.Background())
	return conn.PgConn().ParameterStatus("simnode.node_id")
}

func TestReplicasRefuseWhatAStandbyRefuses(t *testing.T) {
	simbed.Virtual(t, singleWriter(), func(t *testing.T, sim *simnode.Sim) {
		simbed.Exec(t, simbed.Connect(t, sim, 1), "create sequence s")
		simbed.EqualCaches(t, sim)
		replica, length := simbed.Connect(t, sim, 2), sim.LogLength()
		require.Equal(t, "on", replica.PgConn().ParameterStatus("in_hot_standby"))
		for sql, want := range map[string]string{
			"select pg_is_in_recovery()": "t", "show transaction_read_only": "on", "show simnode.role": "standby", "select n from t": "0",
			"select pg_last_wal_replay_lsn() is not null": "t", "select pg_is_wal_replay_paused()": "f",
		} {
			require.Equal(t, want, simbed.Value(t, replica, sql), sql)
		}
		for sql, code := range map[string]string{
			"update t set n = 1": "25006", "create table u()": "25006", "create temp table u()": "25006", "select * from t for update": "25006",
			"select nextval('s')": "25006", "listen c": "25006", "notify c": "25006", "vacuum": "25006", "select txid_current()": "25006",
			"create database d": "25006", "begin; lock t": "25006", "begin read write": "0A000", "select pg_current_wal_lsn()": "55000",
			"begin isolation level serializable; select 1": "0A000",
		} {
			simbed.Fails(t, replica, code, sql)
			simbed.Exec(t, replica, "rollback")
		}
		// A standby's locks are its own.
		simbed.Exec(t, replica, "begin; lock t in access share mode; select pg_advisory_lock(1); commit")
		require.Equal(t, "f", simbed.Value(t, simbed.Connect(t, sim, 2), "select pg_try_advisory_lock(1)"))
		require.Equal(t, length, sim.LogLength(), "the replica has written to the log")
		require.Equal(t, "t", simbed.Value(t, simbed.Connect(t, sim, 1), "select pg_try_advisory_lock(1) and not pg_is_in_recovery()"))
	})
}

func TestSingleWriterWaitsForNoReplica(t *testing.T) {
	simbed.Virtual(t, singleWriter(), func(t *testing.T, sim *simnode.Sim) {
		writer := simbed.Connect(t, sim, 1)
		sim.Node(2).Freeze()
		sim.Node(3).Kill()
		began := time.Now()
		simbed.Exec(t, writer, "update t set n = 1; alter table t add m int")
		require.Less(t, time.Since(began), 10*time.Millisecond)
		require.Equal(t, "writer", simbed.Value(t, writer, "show simnode.role"))
	})
}

func TestReplicaLagsOnCommand(t *testing.T) {
	simbed.Virtual(t, singleWriter(), func(t *testing.T, sim *simnode.Sim) {
		simbed.EqualCaches(t, sim)
		replica := simbed.Connect(t, sim, 2)
		require.NoError(t, sim.Node(2).SetLag(2*time.Second))
		simbed.Exec(t, simbed.Connect(t, sim, 1), "update t set n = 1")
		virtualtime.Sleep(1500 * time.Millisecond)
		require.Equal(t, "0", simbed.Value(t, replica, "select n from t"))
		require.Equal(t, "standby", simbed.Value(t, replica, "show simnode.role"))
		require.Equal(t, "1500", simbed.Value(t, replica, "show simnode.replica_lag_ms"))
		require.Equal(t, "1", simbed.Value(t, simbed.Connect(t, sim, 3), "select n from t"))
		virtualtime.Sleep(time.Second)
		require.Equal(t, "1 0", simbed.Value(t, replica, "select n || ' ' || current_setting('simnode.replica_lag_ms') from t"))
	})
}

// writerFaults are the ways to lose node 1.
func writerFaults() map[string]func(*simnode.Sim) simnode.Undo {
	return map[string]func(*simnode.Sim) simnode.Undo{
		"kill":    func(sim *simnode.Sim) simnode.Undo { return sim.Node(1).Kill() },
		"freeze":  func(sim *simnode.Sim) simnode.Undo { return sim.Node(1).Freeze() },
		"isolate": func(sim *simnode.Sim) simnode.Undo { return sim.Node(1).Isolate() },
		"no storage": func(sim *simnode.Sim) simnode.Undo {
			return sim.PartitionOneWay([]simnode.Endpoint{simnode.AtNode(1)}, []simnode.Endpoint{simnode.AtStorage()})
		},
		"drain": func(sim *simnode.Sim) simnode.Undo {
			undo, _ := sim.Node(1).Drain(context.Background())
			return undo
		},
	}
}

func TestPromotionAndEndpointsTakeTheirTime(t *testing.T) {
	for name, inject := range writerFaults() {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, singleWriter(), func(t *testing.T, sim *simnode.Sim) {
				const margin = 200 * time.Millisecond
				behind := func(addr string) string { return nodeBehind(addr, sim.Dial) }
				require.Equal(t, "1", behind(sim.ClusterEndpoint()))
				require.ElementsMatch(t, []string{"2", "3"}, []string{behind(sim.ReaderEndpoint()), behind(sim.ReaderEndpoint())})
				require.NoError(t, sim.Node(2).SetLag(time.Hour))
				simbed.Exec(t, simbed.Connect(t, sim, 1), "update t set n = 1")

				undo := inject(sim)
				virtualtime.Sleep(promoteAfter - margin)
				require.Equal(t, 1, sim.Writer().Number())
				require.Equal(t, "1", simbed.Value(t, simbed.Connect(t, sim, 3), "select n from t"), "replicas read without a writer")
				virtualtime.Sleep(2 * margin)
				require.Equal(t, 2, sim.Writer().Number())
				require.Equal(t, "2", simbed.Value(t, simbed.Connect(t, sim, 2), "update t set n = n + 1 returning n"))

				undo()
				virtualtime.Sleep(endpointDelay - 2*margin)
				require.Equal(t, "1", behind(sim.ClusterEndpoint()))
				simbed.Fails(t, simbed.Connect(t, sim, 1), "25006", "update t set n = 9")
				virtualtime.Sleep(2 * margin)
				require.Equal(t, "2", behind(sim.ClusterEndpoint()))
				virtualtime.Sleep(time.Second)
				require.ElementsMatch(t, []string{"1", "3"}, []string{behind(sim.ReaderEndpoint()), behind(sim.ReaderEndpoint())})
				simbed.EqualCaches(t, sim)
			})
		})
	}
}

func TestWriterThatReturnsInTimeStays(t *testing.T) {
	for name, inject := range writerFaults() {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, singleWriter(), func(t *testing.T, sim *simnode.Sim) {
				for range 2 {
					undo := inject(sim)
					virtualtime.Sleep(promoteAfter * 3 / 4)
					undo()
					virtualtime.Sleep(time.Second)
				}
				require.Equal(t, 1, sim.Writer().Number())
				simbed.Exec(t, simbed.Connect(t, sim, 1), "update t set n = 1")
			})
		})
	}
}

func TestOldWriterCannotCommit(t *testing.T) {
	for _, name := range []string{"freeze", "isolate", "no storage"} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, singleWriter(), func(t *testing.T, sim *simnode.Sim) {
				old, reader := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1)
				simbed.Exec(t, old, "begin; insert into t values (2, 0)")
				undo := writerFaults()[name](sim)
				virtualtime.Sleep(promoteAfter + time.Second)
				simbed.Exec(t, simbed.Connect(t, sim, 2), "update t set n = 1")
				undo()
				simbed.Fails(t, reader, "57P03", "select n from t")
				simbed.Fails(t, old, "40001", "commit")
				virtualtime.Sleep(time.Second)
				require.Equal(t, "1 1", simbed.Value(t, simbed.Connect(t, sim, 1), "select count(*) || ' ' || max(n) from t"))
			})
		})
	}
}

// The old writer repeats its append when the network is back. Only the storage can stop that.
func TestStorageRefusesTheOldWritersCommitInDoubt(t *testing.T) {
	for outage, want := range map[time.Duration]string{0: "2", promoteAfter: "1"} {
		simbed.Virtual(t, singleWriter(), func(t *testing.T, sim *simnode.Sim) {
			old := simbed.Connect(t, sim, 1)
			heal := writerFaults()["no storage"](sim)
			simbed.Fails(t, old, "40003", "insert into t values (2, 0)")
			virtualtime.Sleep(outage)
			heal()
			virtualtime.Sleep(time.Second)
			require.Equal(t, want, simbed.Value(t, simbed.Connect(t, sim, sim.Writer().Number()), "select count(*) from t"))
		})
	}
}

func TestPromotionWaitsForAReplica(t *testing.T) {
	simbed.Virtual(t, singleWriter(), func(t *testing.T, sim *simnode.Sim) {
		sim.Node(2).Freeze()
		start := sim.Node(3).Kill()
		require.ErrorContains(t, sim.Failover(t.Context()), "no replica")
		sim.Node(1).Kill()
		virtualtime.Sleep(2 * promoteAfter)
		require.Equal(t, 1, sim.Writer().Number())
		start()
		virtualtime.Sleep(time.Second)
		require.Equal(t, 3, sim.Writer().Number())
		simbed.Exec(t, simbed.Connect(t, sim, 3), "update t set n = 1")
	})
}

func TestReplicasComeAndGo(t *testing.T) {
	simbed.Virtual(t, singleWriter(), func(t *testing.T, sim *simnode.Sim) {
		added, err := sim.AddNode(t.Context())
		require.NoError(t, err)
		simbed.Fails(t, simbed.Connect(t, sim, 4), "25006", "update t set n = 1")
		require.ErrorContains(t, sim.RemoveNode(t.Context(), 1), "single writer")
		require.NoError(t, sim.RemoveNode(t.Context(), 2))
		require.NoError(t, sim.RemoveNode(t.Context(), 3))
		virtualtime.Sleep(endpointDelay + time.Second)
		for range 2 {
			require.Equal(t, "4", nodeBehind(sim.ReaderEndpoint(), sim.Dial))
		}
		thaw := added.Freeze()
		simbed.Exec(t, simbed.Connect(t, sim, 1), "update t set n = 1")
		thaw()
		require.NoError(t, sim.Failover(t.Context()))
		require.Equal(t, "2", simbed.Value(t, simbed.Connect(t, sim, 4), "update t set n = n + 1 returning n"))
	})
}

func TestSingleWriterKeepsEveryCommitUnderThePlan(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	cfg := singleWriter()
	cfg.PromoteAfter = 300 * time.Millisecond
	simbed.Virtual(t, cfg, func(t *testing.T, sim *simnode.Sim) {
		const duration = 20 * time.Second
		schedule, err := simnode.NewSchedule(sim, simnode.Plan(duration, 3, 1, simnode.AllFaults()...))
		require.NoError(t, err)
		played := make(chan struct{})
		go func() { // ends with the plan
			defer close(played)
			schedule.Play(t.Context())
		}()
		var acknowledged []int
		writers := map[int]bool{}
		for id, end := 2, time.Now().Add(duration); time.Now().Before(end); id++ {
			virtualtime.Sleep(100 * time.Millisecond)
			writer := sim.Writer().Number()
			if conn, err := simbed.Open(sim, writer); err == nil {
				if _, err = conn.Exec(t.Context(), fmt.Sprintf("insert into t values (%d, 1)", id)); err == nil {
					acknowledged, writers[writer] = append(acknowledged, id), true
				}
				_ = conn.Close(t.Context())
			}
		}
		<-played
		virtualtime.Sleep(time.Second)
		require.Greater(t, len(writers), 1, "no failover")
		var found int
		conn := simbed.Connect(t, sim, sim.Writer().Number())
		require.NoError(t, conn.QueryRow(t.Context(), "select count(*) from t where id = any($1)", acknowledged).Scan(&found))
		require.Len(t, acknowledged, found)
		simbed.EqualCaches(t, sim)
	})
}

func TestEndpointsOverTCP(t *testing.T) {
	sim := simbed.Start(t, simnode.Config{Nodes: 2, SingleWriter: true, PromoteAfter: time.Hour, EndpointDelay: time.Nanosecond})
	both := func() []string {
		return []string{nodeBehind(sim.ClusterEndpoint(), nil), nodeBehind(sim.ReaderEndpoint(), nil)}
	}
	leadTo := func(want ...string) {
		require.Eventually(t, func() bool { return fmt.Sprint(both()) == fmt.Sprint(want) }, 20*time.Second, time.Millisecond)
	}
	require.Equal(t, []string{"1", "2"}, both())
	require.NoError(t, sim.Failover(t.Context()))
	leadTo("2", "1")
	sim.Node(1).Kill()
	leadTo("2", "2")
	sim.Node(2).Kill()
	leadTo("", "")
}

func TestSingleWriterOptionsAreChecked(t *testing.T) {
	for want, cfg := range map[string]simnode.Config{
		"may not be negative": {SingleWriter: true, PromoteAfter: -1},
		"need SingleWriter":   {EndpointDelay: 1},
		"not Postgres":        {Aurora: true, Postgres: "host=x"},
		"ports below":         {SingleWriter: true, Port: 2},
	} {
		_, err := simnode.Start(t.Context(), cfg)
		require.ErrorContains(t, err, want)
	}
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		require.ErrorIs(t, sim.Failover(t.Context()), simnode.ErrMultiWriter)
		require.Nil(t, sim.Writer())
		require.Empty(t, sim.ClusterDSN()+sim.ReaderDSN())
	})
}

func TestReadAfterWriteAcrossTheCluster(t *testing.T) {
	for name, cfg := range map[string]simnode.Config{"eventual": {Mode: simnode.Eventual}, "replica": singleWriter()} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, cfg, func(t *testing.T, sim *simnode.Sim) {
				simbed.EqualCaches(t, sim)
				writer, reader := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
				require.NoError(t, sim.Node(2).SetLag(2*time.Second))
				simbed.Exec(t, writer, "update t set n = 1; create table u as select 7 n")
				require.Equal(t, "0", simbed.Value(t, reader, "select n from t"))
				simbed.Fails(t, reader, "22023", "set simnode.read_after_write = world")
				simbed.Exec(t, reader, "set simnode.read_after_write = cluster")
				require.Equal(t, 8, simbed.Ask(t, reader, "select t.n + u.n from t, u"))

				simbed.Exec(t, writer, "update t set n = 2")
				simbed.Fails(t, reader, "57014", "set statement_timeout = 100; select n from t")
				simbed.Exec(t, reader, "begin isolation level repeatable read")
				require.Equal(t, "2", simbed.Value(t, reader, "select n from t"))
				simbed.Fails(t, reader, "25001", "set simnode.read_after_write = node")
				simbed.Exec(t, reader, "rollback")

				sim.Partition([]simnode.Endpoint{simnode.AtNode(2)}, []simnode.Endpoint{simnode.AtStorage(), simnode.AtNode(1), simnode.AtNode(3)})
				simbed.Exec(t, writer, "update t set n = 3")
				simbed.Fails(t, reader, "57P03", "select n from t")
			})
		})
	}
}
