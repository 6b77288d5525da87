package simnode_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const auroraTopology = `select string_agg(concat_ws(' ', server_id, session_id = 'MASTER_SESSION_ID', replica_lag_in_msec), ', ' order by server_id)
	from pg_catalog.aurora_replica_status()
	where extract(epoch from now() - last_update_timestamp) <= 300 or last_update_timestamp is null`

func TestAuroraTellsItsTopology(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Aurora: true}, func(t *testing.T, sim *simnode.Sim) {
		writer, replica := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 3)
		simbed.Exec(t, writer, "create view names as select server_id from aurora_replica_status()")
		simbed.EqualCaches(t, sim)
		for sql, want := range map[string]string{
			"select aurora_version()": "18.6.0", "select aurora_db_instance_identifier()": "instance-3", "select count(*) from names": "3",
			"select setting like '%aurora_stat_utils%' from pg_settings where name = 'rds.extensions'": "t",
			"select count(*) from pg_proc where proname = 'aurora_version'":                            "1",
			"select 'pg_catalog.aurora_replica_status'::regproc":                                       "aurora_replica_status",
			"select count(*) from (select * from aurora_replica_status()) s":                           "3",
			"select disks + nodes from aurora_show_volume_status()":                                    "12",
			auroraTopology: "instance-1 t, instance-2 f 0, instance-3 f 0",
		} {
			require.Equal(t, want, simbed.Value(t, replica, sql), sql)
		}
		require.NoError(t, sim.Node(3).SetLag(time.Minute))
		simbed.Exec(t, writer, "update t set n = 1")
		virtualtime.Sleep(time.Second)
		require.Equal(t, "instance-1 t, instance-2 f 0, instance-3 f 1000", simbed.Value(t, writer, auroraTopology))
		require.NoError(t, sim.Failover(t.Context()))
		require.Contains(t, simbed.Value(t, replica, auroraTopology), "instance-2 t, instance-3 f")
	})
}

func TestOnlyAuroraHasItsFunctions(t *testing.T) {
	simbed.Virtual(t, simnode.Config{SingleWriter: true}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Fails(t, conn, "42883", "select aurora_version()")
		simbed.Fails(t, conn, "42704", "show rds.extensions")
		require.Equal(t, "0", simbed.Value(t, conn, "select count(*) from pg_proc where proname like 'aurora%'"))
	})
}

func TestAuroraRefuses(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Aurora: true}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		for call, code := range map[string]string{
			"pg_current_wal_lsn()": "55000", "pg_current_wal_insert_lsn()": "55000", "pg_control_checkpoint()": "55000",
			"pg_last_wal_receive_lsn()": "0A000", "pg_last_wal_replay_lsn()": "0A000", "pg_last_xact_replay_timestamp()": "0A000",
			"aurora_inject_crash('disk')": "22023", "aurora_inject_replica_failure(101, 1, '')": "22023",
			"aurora_inject_replica_failure('nan', 1, '')": "22023", "aurora_inject_replica_failure(1, -1, '')": "22023",
			"aurora_inject_replica_failure(1, 1, 'instance-1')": "22023", "aurora_inject_disk_failure(1, -1, true, 1)": "22023",
			"aurora_inject_disk_congestion(1, 0, true, 1, 9, 8)": "22023", "aurora_inject_disk_congestion(1, 0, true, 1, 0, 'inf')": "22023",
		} {
			simbed.Fails(t, conn, code, "select "+call)
		}
		require.Contains(t, simbed.Fails(t, conn, "22023", "select aurora_inject_disk_failure(1, 6, false, 1)").Message, "maximum index is 5")
		simbed.Fails(t, simbed.Connect(t, sim, 2), "55000", "select aurora_inject_crash('dispatcher')")
		simbed.Exec(t, conn, "create role app; set role app")
		simbed.Fails(t, conn, "42501", "select aurora_inject_crash('node')")
	})
}

func TestAuroraCrashCausesNoFailover(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Aurora: true, PromoteAfter: time.Nanosecond}, func(t *testing.T, sim *simnode.Sim) {
		for i, kind := range []string{"instance", "Dispatcher", "NODE"} {
			conn := simbed.Connect(t, sim, 1)
			_, err := conn.Exec(t.Context(), "select aurora_inject_crash($1)", kind)
			require.Error(t, err)
			require.True(t, conn.IsClosed())
			virtualtime.Sleep(time.Second)
			require.EqualValues(t, i+2, sim.Node(1).Status().Incarnation)
			require.Equal(t, 1, sim.Writer().Number())
			simbed.Exec(t, simbed.Connect(t, sim, 1), "update t set n = n + 1")
		}
	})
}

func TestAuroraReplicaFailure(t *testing.T) {
	for name, want := range map[string]string{"": "0 0", "instance-3": "1 0"} {
		simbed.Virtual(t, simnode.Config{Aurora: true}, func(t *testing.T, sim *simnode.Sim) {
			simbed.EqualCaches(t, sim)
			writer, two, three := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 3)
			read := func() string {
				return simbed.Value(t, two, "select n from t") + " " + simbed.Value(t, three, "select n from t")
			}
			simbed.Exec(t, writer, "select aurora_inject_replica_failure(100, 3, $1)", name)
			simbed.Exec(t, writer, "update t set n = 1")
			virtualtime.Sleep(2900 * time.Millisecond)
			require.Equal(t, want, read())
			virtualtime.Sleep(time.Second)
			require.Equal(t, "1 1", read())
		})
	}
}

func TestAuroraDiskFaults(t *testing.T) {
	for call, slow := range map[string][2]int{ // how many of 20 commits at least and at most
		"aurora_inject_disk_congestion(100, i, true, 5, 20, 30)": {20, 20},
		"aurora_inject_disk_congestion(50, i, false, 5, 20, 30)": {3, 17},
		"aurora_inject_disk_congestion(0, i, false, 5, 20, 30)":  {0, 0},
		"aurora_inject_disk_failure(50, i, false, 5)":            {1, 17},
	} {
		t.Run(strings.TrimPrefix(call, "aurora_inject_"), func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{Aurora: true}, func(t *testing.T, sim *simnode.Sim) {
				conn := simbed.Connect(t, sim, 1)
				delayed := func() (n int) {
					for range 20 {
						virtualtime.Sleep(37 * time.Millisecond)
						began := time.Now()
						simbed.Exec(t, conn, "update t set n = n + 1")
						if time.Since(began) >= 5*time.Millisecond {
							n++
						}
					}
					return n
				}
				simbed.Exec(t, conn, "select "+call+" from generate_series(0, 1) i")
				require.Zero(t, delayed(), "four storage nodes are enough")
				simbed.Exec(t, conn, "select "+call+" from generate_series(2, 3) i")
				n := delayed()
				require.True(t, slow[0] <= n && n <= slow[1], "%d commits were delayed", n)
				virtualtime.Sleep(5 * time.Second)
				require.Zero(t, delayed(), "the fault is over")
			})
		})
	}
}
