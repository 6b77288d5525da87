package driver_test

import (
	"database/sql"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// A fleet whose instances times SetMaxOpenConns fit the server fails no call, and leaves room for other programs.
func TestFleetFitsTheServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, size := range []struct{ instances, conns int }{{18, 5}, {40, 2}} {
		t.Run(fmt.Sprintf("%dx%d", size.instances, size.conns), func(t *testing.T) {
			servers := startFleetServers(t)
			synctest.Test(t, func(t *testing.T) {
				f := openFleet(t, "anywriter", servers.dsn(), size.instances, size.conns)
				use := measureOccupancy(t, servers.withControls(t), f)
				assert.Zero(t, f.failed.Load(), "failed calls")
				assert.Zero(t, use.lockouts, "refused logins of another program")
				assert.Equal(t, size.instances*size.conns, use.onPrimary, "sessions on the primary")
				assert.Equal(t, size.instances, use.onStandby, "sessions on a standby")
			})
		})
	}
}

// occupancy is what a busy fleet takes of its servers.
type occupancy struct {
	// onPrimary and onStandby are the most sessions in any sample.
	onPrimary, onStandby int
	// lockouts counts the samples at which another program couldn't log in.
	lockouts int
}

// occupancySamples are half a second apart. Together they outlast fleetTimeout.
const occupancySamples = 8

// measureOccupancy starts all instances at once, and keeps all their connections busy.
func measureOccupancy(t testing.TB, s fleetServers, f *fleet) (o occupancy) {
	require.Zero(t, s.sessions(t)) // this also opens the control sessions while there is room
	stop := f.keepBusy(fleetTransaction(t))
	defer stop()
	for range occupancySamples {
		longtest.Elapse(t, 500*time.Millisecond)
		o.onPrimary = max(o.onPrimary, len(s.processes(t, 0)))
		o.onStandby = max(o.onStandby, len(s.processes(t, 1)), len(s.processes(t, 2)))
		if !s.admitsVisitor(t) {
			o.lockouts++
		}
	}
	return o
}

// BenchmarkFleet compares many instances of a program on the driver and on pgx's stdlib.
// "A fleet" in figures.md has the method. It takes about four minutes:
//
//	go test ./driver -run '^$' -bench Fleet -benchtime 1x -v
//
// A pattern such as Fleet/overload selects one input. Benchtime is the number of rounds, each of which
// gets a line. The goals are pgx's sessions on the primary, 1.5 dials for each instance and node at a
// common start, and more successes than pgx's during an overload with the recipe. Overloads vary widely, so
// their figures need seven rounds:
//
//	go test ./driver -run '^$' -bench 'Fleet/(overload|recipe)' -benchtime 7x -v
func BenchmarkFleet(b *testing.B) {
	lines := []string{"| input | pgx | anywriter |", "|---|---|---|"}
	for _, in := range []struct {
		name, text string
		prepare    func(*testing.B) fleetMeasurement
	}{
		{"18x5", "18 busy instances with 5 connections each", busyFleet(18, 5)},
		{"40x2", "40 busy instances with 2 each", busyFleet(40, 2)},
		{"idle", "30 instances do nothing", idleFleet()},
		{"max_lag", "30 instances do nothing, with `max_lag`", idleFleet("max_lag=10s")},
		{"start", "40 instances start together", startingFleet},
		{"overload", "12 instances with 6 connections each offer 150 % of the server's capacity, and then 60 %", overloadingFleet("")},
		{"recipe", "the same, and anywriter has `" + overloadRecipe + "` in place of `SetMaxOpenConns`", overloadingFleet(overloadRecipe)},
		{"outage", "12 instances write while the primary is down for 5 s", fleetInOutage},
		{"nine_writers", "6 busy instances with 10 connections each, on 9 simulated writers", fleetOnNineWriters},
	} {
		b.Run(in.name, func(b *testing.B) {
			measure := in.prepare(b)
			for b.Loop() {
				lines = append(lines, fmt.Sprintf("| %s | %s | %s |", in.text, measure("pgx"), measure("anywriter")))
			}
		})
	}
	b.Log("\n" + strings.Join(lines, "\n"))
}

// fleetMeasurement runs a new fleet with one driver, and returns a cell of the table.
type fleetMeasurement func(driverName string) string

func busyFleet(instances, conns int) func(*testing.B) fleetMeasurement {
	return func(b *testing.B) fleetMeasurement {
		s := startFleetServers(b)
		return func(driverName string) string {
			s.awaitEmpty(b)
			f := openFleet(b, driverName, s.dsn(), instances, conns)
			defer f.close()
			o := measureOccupancy(b, s, f)
			return fmt.Sprintf("%d sessions on the primary, %d on a standby; %d calls succeed, %d fail; %d of %d other logins fail",
				o.onPrimary, o.onStandby, f.succeeded.Load(), f.failed.Load(), o.lockouts, occupancySamples)
		}
	}
}

// idleFleet measures the processor time of the probes. params are keys for the driver.
func idleFleet(params ...string) func(*testing.B) fleetMeasurement {
	// The window has two of the probes that ask for the state of replication.
	const rampUp, window = 3 * time.Second, 10 * time.Second
	// The driver shortens each interval at random by up to a fifth.
	const meanInterval = health.DefaultProbeInterval * 9 / 10
	return func(b *testing.B) fleetMeasurement {
		s := startFleetServers(b)
		return func(driverName string) string {
			s.awaitEmpty(b)
			dsn := s.dsn()
			if driverName != "pgx" {
				dsn = drivertest.WithParams(dsn, params...)
			}
			f := openFleet(b, driverName, dsn, 30, 5)
			defer f.close()
			f.startInTurn()
			longtest.Elapse(b, rampUp)
			servers, dials, clients := s.cpuTime(b), f.dials.Load(), longtest.CPUTime()
			longtest.Elapse(b, window)
			clients = longtest.CPUTime() - clients
			servers = s.cpuTime(b) - servers
			cell := fmt.Sprintf("%d sessions, %d dials; %.3f of a core on the servers, %.3f on the clients",
				s.sessions(b), f.dials.Load()-dials, servers.Seconds()/window.Seconds(), clients.Seconds()/window.Seconds())
			if driverName != "pgx" {
				probes := int64(len(f.instances)*len(s.servers)) * int64(window) / int64(meanInterval)
				cell += fmt.Sprintf("; %d µs and %d µs for each probe", servers.Microseconds()/probes, clients.Microseconds()/probes)
			}
			return cell
		}
	}
}

func startingFleet(b *testing.B) fleetMeasurement {
	const aftermath = 3 * time.Second // dials that follow the first calls count too
	s := startFleetServers(b)
	return func(driverName string) string {
		s.awaitEmpty(b)
		logins, began := fleetLogins(s.servers...), time.Now()
		f := openFleet(b, driverName, s.dsn(), 40, 2)
		defer f.close()
		f.eachCaller(1, func(db *sql.DB, row int) { f.call(fleetWrite, fleetTimeout, db, row) })
		took := time.Since(began)
		longtest.Elapse(b, aftermath)
		return fmt.Sprintf("%d dials, %d logins; the first calls take %.2f s, %d fail",
			f.dials.Load(), fleetLogins(s.servers...)-logins, took.Seconds(), f.failed.Load())
	}
}

// overloadingFleet also logs the driver's successes during the overload, as shares of pgx's in the same round.
// keys, if not empty, replace the driver's SetMaxOpenConns.
func overloadingFleet(keys string) func(*testing.B) fleetMeasurement {
	return func(b *testing.B) fleetMeasurement {
		s := startFleetServers(b)
		capacity := computationsPerSecond(b, s)
		var ofPgx int64
		var shares []float64
		b.Cleanup(func() {
			if slices.Sort(shares); len(shares) > 0 {
				b.Logf("%.0f calls a second; shares of pgx's successes: median %.2f, all %.2f", capacity, shares[len(shares)/2], shares)
			}
		})
		return func(driverName string) string {
			s.awaitEmpty(b)
			dsn, maxOpenConns := s.dsn(), overloadConns
			if driverName != "pgx" && keys != "" {
				dsn, maxOpenConns = drivertest.WithParams(dsn, keys), 0
			}
			f := openFleet(b, driverName, dsn, overloadInstances, overloadConns)
			defer f.close()
			for _, db := range f.instances {
				db.SetMaxOpenConns(maxOpenConns)
			}
			f.startInTurn()
			longtest.Elapse(b, time.Second)
			dials, logins := f.dials.Load(), fleetLogins(s.servers...)
			r := f.overload(b, fleetComputation, capacity)
			if driverName == "pgx" {
				ofPgx = r.succeededDuring()
			} else {
				shares = append(shares, float64(r.succeededDuring())/float64(ofPgx))
			}
			return fmt.Sprintf("at 150 %%, %d calls succeed and %d fail; at 60 %%, %d and %d; %d dials, %d logins",
				r.succeededDuring(), r.failed-r.failedAfterwards, r.succeededAfterwards, r.failedAfterwards,
				f.dials.Load()-dials, fleetLogins(s.servers...)-logins)
		}
	}
}

// computationsPerSecond returns the primary's capacity: its throughput with ten of pgx's connections for each core.
// With fewer, any other busy program on the machine would lower it by much more than it lowers an overloaded server's.
func computationsPerSecond(b *testing.B, s fleetServers) float64 {
	const window = 2 * time.Second
	f := openFleet(b, "pgx", s.dsn(), 1, min(10*runtime.NumCPU(), 60))
	defer f.close()
	stop := f.keepBusy(fleetComputation)
	defer stop()
	longtest.Elapse(b, window) // for the logins
	before := f.succeeded.Load()
	longtest.Elapse(b, window)
	return float64(f.succeeded.Load()-before) / window.Seconds()
}

// fleetInOutage counts the logins on the standbys, while each instance begins ten writes a second.
func fleetInOutage(b *testing.B) fleetMeasurement {
	const instances, perSecond = 12, 120
	s := startFleetServers(b)
	primary, standbys := s.servers[0], s.servers[1:]
	return func(driverName string) string {
		f := openFleet(b, driverName, s.dsn(), instances, 5)
		defer f.close()
		f.startInTurn()
		f.offer(b, fleetWrite, perSecond, time.Second)
		logins := fleetLogins(standbys...)
		require.NoError(b, primary.Kill())
		restarted := make(chan error)
		time.AfterFunc(5*time.Second, func() { restarted <- primary.Restart() })
		f.offer(b, fleetWrite, perSecond, 8*time.Second)
		require.NoError(b, <-restarted)
		return fmt.Sprintf("%d logins on the standbys; %d calls fail", fleetLogins(standbys...)-logins, f.failed.Load())
	}
}

// fleetOnNineWriters runs autocommit writes, which may use any node. The nodes are 20 ms away, so that the
// connections are busy and the processors aren't.
func fleetOnNineWriters(b *testing.B) fleetMeasurement {
	const oneWay, seconds = 10 * time.Millisecond, 12
	return func(driverName string) string {
		sim, err := simnode.Start(b.Context(), simnode.Config{Nodes: 9})
		require.NoError(b, err)
		defer sim.Close()
		for i := range sim.Nodes() {
			_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(1+i), oneWay, 0)
			require.NoError(b, err)
		}
		f := openFleet(b, driverName, sim.DSN(), 6, 10)
		defer f.close()
		_, err = f.instances[0].Exec(fleetTable)
		require.NoError(b, err)
		stop := f.keepBusy(fleetWrite)
		defer stop()
		sessions := make([]int, seconds)
		for i := range sessions {
			longtest.Elapse(b, time.Second)
			for _, node := range sim.Nodes() {
				sessions[i] += node.Status().Connections
			}
		}
		return fmt.Sprintf("%d sessions at the end, at most %d; %d calls succeed, %d fail",
			sessions[seconds-1], slices.Max(sessions), f.succeeded.Load(), f.failed.Load())
	}
}
