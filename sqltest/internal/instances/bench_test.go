package instances

import (
	"database/sql"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// inBothModes runs a benchmark on a mesh with the table, and on one without.
func inBothModes(b *testing.B, run func(*testing.B, *fleet)) {
	for _, mode := range []mode{withTable, withoutTable} {
		b.Run(string(mode), func(b *testing.B) {
			run(b, newFleet(b, startMesh(b, installedReplication(), false), mode == withTable, returnKeys...))
		})
	}
}

// durations collects one figure of a benchmark's rounds.
type durations []time.Duration

// report reports the median and the maximum, in place of the time for a round.
func (d durations) report(b *testing.B, name string) {
	slices.Sort(d)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(d[len(d)/2].Seconds(), name+"-median-s")
	b.ReportMetric(d[len(d)-1].Seconds(), name+"-max-s")
}

// pauseOf returns the longest time for which the fleet has had no confirmed write, from the start of a move.
func (f *fleet) pauseOf(move func()) time.Duration {
	began := time.Now()
	move()
	return f.longestPause(began)
}

// benchmarkInterval is the resolution of a pause.
const benchmarkInterval = 25 * time.Millisecond

// BenchmarkMeshFailover measures the pause of the writes after kill -9 with failover_delay=0, and at their return.
func BenchmarkMeshFailover(b *testing.B) {
	f := newFleet(b, startMesh(b, installedReplication(), false), true, "writer_order=listed", "failover_delay=0")
	f.job.Interval = benchmarkInterval
	f.begin(b)
	var kills, returns durations
	for b.Loop() {
		holdFor(b, noticeSeconds)
		f.whileReplicated(b, f.first, f.servers, func() {
			kills = append(kills, f.pauseOf(func() {
				require.NoError(b, f.first.Kill())
				f.awaitWriter(b, f.second, f.third)
			}))
		})
		returns = append(returns, f.pauseOf(func() {
			require.NoError(b, f.first.Restart())
			f.awaitReturn(b)
		}))
	}
	f.judge(b)
	kills.report(b, "kill")
	returns.report(b, "return")
}

// BenchmarkMeshHandover measures the pause of the writes when the writer becomes read-only, and writable again.
func BenchmarkMeshHandover(b *testing.B) {
	inBothModes(b, func(b *testing.B, f *fleet) {
		f.job.Interval = benchmarkInterval
		f.begin(b)
		var handovers, returns durations
		for b.Loop() {
			holdFor(b, noticeSeconds)
			handovers = append(handovers, f.pauseOf(func() { f.leaveFirst(b) }))
			returns = append(returns, f.pauseOf(func() {
				setWritable(b, f.first)
				f.awaitWriter(b, f.first)
			}))
		}
		f.judge(b)
		handovers.report(b, "handover")
		returns.report(b, "return")
	})
}

// BenchmarkMeshBusyHandover measures a handover beside a held sql.Conn and overlapping transactions.
func BenchmarkMeshBusyHandover(b *testing.B) {
	inBothModes(b, func(b *testing.B, f *fleet) {
		f.begin(b)
		var handovers durations
		for b.Loop() {
			p := startBusyProgram(b, f.job.DSN)
			setReadOnlyAtOnce(b, f.first)
			began := time.Now()
			p.awaitHandover(b, f.first)
			handovers = append(handovers, time.Since(began))
			p.stop()
			require.NoError(b, p.db.Close())
			setWritable(b, f.first)
			f.awaitWriter(b, f.first)
		}
		handovers.report(b, "handover")
	})
}

// BenchmarkMeshFirstWrite measures the time from sql.Open to the first confirmed write on a quiet mesh.
func BenchmarkMeshFirstWrite(b *testing.B) {
	inBothModes(b, func(b *testing.B, f *fleet) {
		holdFor(b, 61) // without the table, a reload in the last minute may have been a handover
		f.measureFirstWrites(b, func() {})
	})
}

// BenchmarkMeshFirstWriteAfterReload is the slow case: the writer has just read its settings again.
func BenchmarkMeshFirstWriteAfterReload(b *testing.B) {
	inBothModes(b, func(b *testing.B, f *fleet) { f.measureFirstWrites(b, func() { f.first.reload(b) }) })
}

func (f *fleet) measureFirstWrites(b *testing.B, before func()) {
	var starts durations
	for b.Loop() {
		before()
		began := time.Now()
		db := drivertest.OpenDSN(b, f.job.DSN)
		_, err := db.Exec(emptyWriteSQL)
		require.NoError(b, err)
		starts = append(starts, time.Since(began))
		require.NoError(b, db.Close())
		holdFor(b, 1)
	}
	starts.report(b, "first-write")
}

// BenchmarkMeshWrite compares a healthy write with pgx's on the same server. The drivers take turns, so
// that the machine's noise reaches both. The table isn't replicated, which leaves the drivers' share largest.
func BenchmarkMeshWrite(b *testing.B) {
	const writesPerTurn = 100
	inBothModes(b, func(b *testing.B, f *fleet) {
		f.first.exec(b, "create unlogged table local.hits as select 0 as n; grant usage on schema local to app; grant all on local.hits to app")
		peer, err := sql.Open("pgx", dsn([]*server{f.first}))
		require.NoError(b, err)
		defer peer.Close()
		turn := func(db *sql.DB) time.Duration {
			began := time.Now()
			for range writesPerTurn {
				if _, err := db.Exec("update local.hits set n = n + $1", 1); err != nil {
					b.Fatal(err)
				}
			}
			return time.Since(began)
		}
		db := drivertest.OpenDSN(b, f.job.DSN)
		turn(db)
		turn(peer)
		var ours, theirs time.Duration
		for b.Loop() {
			ours += turn(db)
			theirs += turn(peer)
		}
		b.ReportMetric(float64(ours)/float64(b.N*writesPerTurn), "ns/op")
		b.ReportMetric(float64(ours)/float64(theirs), "of-pgx")
	})
}

// BenchmarkMeshIdleInstances measures the servers' processor time for 30 instances that have each written once.
// A round is one second. It needs Linux.
func BenchmarkMeshIdleInstances(b *testing.B) {
	const instances = 30
	inBothModes(b, func(b *testing.B, f *fleet) {
		for range instances {
			_, err := drivertest.OpenDSN(b, f.job.DSN).Exec(emptyWriteSQL)
			require.NoError(b, err)
		}
		holdFor(b, 5)
		before := f.sessionTimes(b)
		for b.Loop() {
			holdFor(b, 1)
		}
		var used time.Duration
		for pid, total := range f.sessionTimes(b) {
			used += total - before[pid]
		}
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(float64(used.Milliseconds())/b.Elapsed().Seconds(), "server-ms/s")
	})
}

// sessionTimes returns the processor time of each session of the role app, by its process ID.
func (m *mesh) sessionTimes(b *testing.B) map[string]time.Duration {
	times := map[string]time.Duration{}
	for _, s := range m.servers {
		for pid := range strings.FieldsSeq(value[string](b, s, "select coalesce(string_agg(pid::text, ' '), '') from pg_stat_activity where usename = 'app'")) {
			used, err := pgtest.ProcessCPUTime(pid)
			require.NoError(b, err)
			times[pid] = used
		}
	}
	return times
}
