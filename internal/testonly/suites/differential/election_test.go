package differential_test

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// meshProgram is one instance on a mesh of fake servers, of which db0 is the writer at first.
type meshProgram struct {
	t      *testing.T
	env    *environment
	db     *sql.DB
	lastID int64
}

// withReturn is the key with which the writes return to db0.
const withReturn = "writer_order=listed "

func onMesh(t *testing.T, keys string, test func(*meshProgram)) {
	onMeshOf(t, setup{servers: 2, targets: []target{0, 1}, front: noPooler, replication: pglogicalMesh}, keys, test)
}

func onMeshOf(t *testing.T, s setup, keys string, test func(*meshProgram)) {
	synctest.Test(t, func(t *testing.T) {
		env := newEnvironment(t, s)
		config, err := cluster.ParseConfig(env.dsn() + " " + keys)
		require.NoError(t, err)
		config.DialFunc = env.dial
		p := &meshProgram{t: t, env: env, db: sql.OpenDB(driver.NewConnector(config))}
		t.Cleanup(func() { require.NoError(t, p.db.Close()) })
		test(p)
	})
}

type execer interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
}

// write returns the number of the server that has taken a write.
func (p *meshProgram) write(on execer, timeout time.Duration) (server int, err error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), timeout)
	defer cancel()
	p.lastID++
	_, err = on.ExecContext(ctx, insertSQL, p.lastID)
	return p.env.sessionOf(p.lastID).serverNumber, err
}

func (p *meshProgram) writesGoTo(want int, on execer) {
	p.t.Helper()
	server, err := p.write(on, 2*electionTime)
	require.NoError(p.t, err)
	require.Equal(p.t, want, server)
}

func (p *meshProgram) setFirstReadOnly(readOnly bool) {
	p.env.apply(func(e *environment) { e.servers[0].readOnlyDefault = readOnly })
	virtualtime.Sleep(goneDetectionTime)
}

// holdOnSecond moves the writes to db1, and returns a connection that has written there.
func (p *meshProgram) holdOnSecond() *sql.Conn {
	p.writesGoTo(0, p.db)
	p.setFirstReadOnly(true)
	held, err := p.db.Conn(p.t.Context())
	require.NoError(p.t, err)
	p.t.Cleanup(func() { require.NoError(p.t, held.Close()) })
	p.writesGoTo(1, held)
	return held
}

func (p *meshProgram) records() (records []string) {
	p.env.locked(func() {
		for _, server := range p.env.servers {
			records = append(records, server.record)
		}
	})
	return records
}

// The write has no deadline, and the program no key that would let the writes move.
func TestMeshWaitsForItsWriter(t *testing.T) {
	const away = time.Minute
	for name, setAway := range map[string]func(writer *fakeServer, isAway bool){
		"a drain": func(writer *fakeServer, isAway bool) { writer.drained = isAway },
		"a reboot": func(writer *fakeServer, isAway bool) {
			if isAway {
				writer.stop(true)
				return
			}
			writer.running = true
			writer.starts++
		},
	} {
		t.Run(name, func(t *testing.T) {
			onMesh(t, "", func(p *meshProgram) {
				p.writesGoTo(0, p.db)
				p.env.apply(func(e *environment) { setAway(e.servers[0], true) })
				time.AfterFunc(away, func() { p.env.apply(func(e *environment) { setAway(e.servers[0], false) }) })
				backAt := time.Now().Add(away)
				virtualtime.Sleep(drainNotice)
				p.lastID++
				_, err := p.db.Exec(insertSQL, p.lastID)
				require.NoError(t, err)
				require.WithinRange(t, time.Now(), backAt, backAt.Add(2*electionTime))
				require.Zero(t, p.env.sessionOf(p.lastID).serverNumber)
			})
		})
	}
}

func TestHeldConnFollowsTheElectedWriter(t *testing.T) {
	for _, keys := range []string{"", "max_writers=1"} {
		t.Run(keys, func(t *testing.T) {
			onMesh(t, withReturn+keys, func(p *meshProgram) {
				held := p.holdOnSecond()
				p.setFirstReadOnly(false)
				virtualtime.Sleep(handBackTime)
				p.writesGoTo(0, held)
			})
		})
	}
}

// The probes are too rare to notice another instance's handover.
func TestWriteReadsAStaleRecordAnew(t *testing.T) {
	onMesh(t, "probe_interval=10s", func(p *meshProgram) {
		p.writesGoTo(0, p.db)
		virtualtime.Sleep(2 * time.Second)
		p.env.apply(func(e *environment) { e.recordWriter(1) })
		virtualtime.Sleep(time.Second)
		p.writesGoTo(1, p.db)
	})
}

func TestConnWithStateDoesNotWriteOnAFormerWriter(t *testing.T) {
	for _, keys := range []string{"", "max_writers=1"} {
		onMesh(t, withReturn+keys, func(p *meshProgram) {
			held := p.holdOnSecond()
			_, err := held.ExecContext(p.t.Context(), setPathSQL)
			require.NoError(p.t, err)
			p.writesGoTo(1, held)
			p.setFirstReadOnly(false)
			virtualtime.Sleep(handBackTime)
			p.writesGoTo(1, p.db)
			virtualtime.Sleep(time.Minute + handBackTime)
			_, err = p.write(held, time.Second)
			require.ErrorContains(p.t, err, "the one writer is db0:5432, but the session has state on db1:5432", keys)
			require.Equal(p.t, cluster.NotSent, cluster.OutcomeOf(err))
		})
	}
}

func TestWriteThatWaitsForAHandoverSaysSo(t *testing.T) {
	onMesh(t, withReturn, func(p *meshProgram) {
		held := p.holdOnSecond()
		tx, err := p.db.Begin()
		require.NoError(p.t, err)
		defer func() { require.NoError(p.t, tx.Commit()) }()
		p.writesGoTo(1, tx)
		p.setFirstReadOnly(false)
		for began := time.Now(); err == nil && time.Since(began) < handBackTime; virtualtime.Sleep(probeInterval) {
			_, err = p.write(held, probeInterval)
		}
		_, ofPool := p.write(p.db, probeInterval)
		for _, err := range []error{err, ofPool} {
			require.ErrorIs(p.t, err, context.DeadlineExceeded)
			require.ErrorIs(p.t, err, cluster.ErrNoNode)
			require.ErrorContains(p.t, err, "that are open on db1:5432 must end first")
		}
	})
}

func TestWriteThatWaitsForTheNewWritersLoginSaysSo(t *testing.T) {
	onMesh(t, "", func(p *meshProgram) {
		p.holdOnSecond()
		p.env.apply(func(e *environment) { e.addresses[1].dialTime = time.Second })
		_, err := p.write(p.db, 300*time.Millisecond)
		require.ErrorContains(p.t, err, "the one writer: it is db1:5432, and the call was waiting for a connection to it")
	})
}

// writerConn counts the bytes that the client sends on a connection, from its first INSERT on.
type writerConn struct {
	net.Conn
	hasWritten atomic.Bool
	sent       *atomic.Int64
}

func (c *writerConn) Write(b []byte) (int, error) {
	if c.hasWritten.Load() || bytes.Contains(b, []byte(insertSQL)) {
		c.hasWritten.Store(true)
		c.sent.Add(int64(len(b)))
	}
	return c.Conn.Write(b)
}

// A list of one host has no election. The writes go on for longer than a report is valid.
func TestElectionAddsNoByteToAWrite(t *testing.T) {
	const writes, warmUp = 50, 10 // at first, a probe may borrow the connection
	sentWith := func(targets ...target) (perWrite []int64) {
		var sent atomic.Int64
		synctest.Test(t, func(t *testing.T) {
			env := newEnvironment(t, setup{servers: 2, targets: targets, front: noPooler, replication: pglogicalMesh})
			config, err := cluster.ParseConfig(env.dsn())
			require.NoError(t, err)
			config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := env.dial(ctx, network, addr)
				return &writerConn{Conn: conn, sent: &sent}, err
			}
			p := &meshProgram{t: t, env: env, db: sql.OpenDB(driver.NewConnector(config))}
			defer func() { require.NoError(t, p.db.Close()) }()
			for range writes {
				p.writesGoTo(0, p.db)
				virtualtime.Sleep(100 * time.Millisecond)
				perWrite = append(perWrite, sent.Swap(0))
			}
			require.Equal(t, len(targets) > 1, drivertest.ClusterOf(t, p.db).Stats().Placement.Elected)
		})
		return perWrite[warmUp:]
	}
	alone := slices.Min(sentWith(0)) // an only server's probes share the connection
	require.Positive(t, alone)
	require.Equal(t, []int64{alone}, slices.Compact(sentWith(0, 1)))
}

func TestReadsElectNoWriter(t *testing.T) {
	onMesh(t, "", func(p *meshProgram) {
		before := p.records()
		p.setFirstReadOnly(true)
		for range 5 {
			var count int
			require.NoError(p.t, p.db.QueryRow(readSQL, 1, 2).Scan(&count))
			require.NoError(p.t, p.db.Ping())
			virtualtime.Sleep(time.Second)
		}
		require.Equal(p.t, before, p.records())
		p.writesGoTo(1, p.db)
	})
}

func TestRawConnIsOnTheElectedWriter(t *testing.T) {
	onMesh(t, withReturn, func(p *meshProgram) {
		held := p.holdOnSecond()
		p.setFirstReadOnly(false)
		virtualtime.Sleep(handBackTime)
		p.lastID++
		require.NoError(p.t, held.Raw(func(conn any) error {
			_, err := conn.(interface{ Conn() *pgx.Conn }).Conn().Exec(p.t.Context(), insertSQL, p.lastID)
			return err
		}))
		require.Zero(p.t, p.env.sessionOf(p.lastID).serverNumber)
	})
}

func TestAcquiredConnIsOnTheElectedWriter(t *testing.T) {
	onMesh(t, withReturn, func(p *meshProgram) {
		p.writesGoTo(0, p.db)
		p.setFirstReadOnly(true)
		p.writesGoTo(1, p.db)
		held, err := drivertest.ClusterOf(p.t, p.db).Acquire(p.t.Context())
		require.NoError(p.t, err)
		defer held.Release()
		p.setFirstReadOnly(false)
		virtualtime.Sleep(handBackTime)
		p.lastID++
		_, err = held.Conn().Exec(p.t.Context(), insertSQL, p.lastID)
		require.NoError(p.t, err)
		require.Zero(p.t, p.env.sessionOf(p.lastID).serverNumber)
	})
}

// read returns the number of the server that has answered a read.
func (p *meshProgram) read(timeout time.Duration) (server int, err error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), timeout)
	defer cancel()
	p.lastID++
	err = p.db.QueryRowContext(ctx, readSQL, p.lastID, 1).Scan(new(int))
	return p.env.sessionOf(p.lastID).serverNumber, err
}

func (p *meshProgram) ping(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(p.t.Context(), timeout)
	defer cancel()
	return p.db.PingContext(ctx)
}

// onMeshWithoutWriter runs a test in the first minute of each outage of db0, for a program that has written and for one that
// has only read.
func onMeshWithoutWriter(t *testing.T, keys string, test func(*meshProgram)) {
	for name, outage := range map[string]func(*environment){
		"silent": func(e *environment) { e.addresses[0].stall(time.Minute) },
		"killed": func(e *environment) { sharedIncident(0, "is killed", period{}).begin(e.servers[0], e.addresses[:1]) },
	} {
		for _, writes := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, %s, writes %t", keys, name, writes), func(t *testing.T) {
				onMesh(t, keys, func(p *meshProgram) {
					if writes {
						p.writesGoTo(0, p.db)
					}
					_, err := p.read(time.Second)
					require.NoError(p.t, err)
					p.env.apply(outage)
					defer virtualtime.Sleep(time.Minute)
					test(p)
				})
			})
		}
	}
}

func TestAllWorkWaitsForAMissingWriter(t *testing.T) {
	onMeshWithoutWriter(t, "", func(p *meshProgram) {
		_, ofRead := p.read(10 * time.Second)
		_, ofNextRead := p.read(5 * time.Second)
		require.Error(p.t, ofRead)
		require.Error(p.t, p.ping(5*time.Second))
		_, ofWrite := p.write(p.db, 5*time.Second)
		for _, err := range []error{ofNextRead, ofWrite} {
			require.ErrorIs(p.t, err, cluster.ErrNoNode)
			require.Regexp(p.t, "the one writer: .*db0:5432.*set failover_delay", err.Error())
		}
	})
}

// At some of these distances, the first read chooses its server after the writer's report is recorded, but before its role is.
func TestFirstReadWaitsForADistantWriterWithoutRecords(t *testing.T) {
	for _, replication := range []replicationKind{pglogicalMesh, subscriptionMesh} {
		for distance := 40 * time.Millisecond; distance <= 160*time.Millisecond; distance += 10 * time.Millisecond {
			s := setup{servers: 3, targets: []target{0, 1, 2}, front: noPooler, replication: replication, distances: []time.Duration{distance, 0, 0}}
			onMeshOf(t, s, "", func(p *meshProgram) {
				p.env.locked(func() {
					for _, server := range p.env.servers {
						server.record = ""
					}
				})
				server, err := p.read(electionTime)
				require.NoError(p.t, err)
				require.Zero(p.t, server, "%s, the writer %v away", replication, distance)
				p.writesGoTo(0, p.db)
			})
		}
	}
}

func TestReadsLeaveAMissingWriterAfterTheDelay(t *testing.T) {
	const delay = 5 * time.Second
	onMeshWithoutWriter(t, "failover_delay="+delay.String(), func(p *meshProgram) {
		began := time.Now()
		server, err := p.read(delay + 2*silenceDetectionTime)
		require.NoError(p.t, err)
		require.Equal(p.t, 1, server)
		require.GreaterOrEqual(p.t, time.Since(began), delay-probeInterval)
	})
}

func TestReadsAndPingGoOnWithReadFrom(t *testing.T) {
	for _, keys := range []string{"read_from=any", "read_from=prefer_replicas", "target_session_attrs=prefer-standby"} {
		onMeshWithoutWriter(t, keys, func(p *meshProgram) {
			for range 3 {
				require.NoError(p.t, p.ping(2*silenceDetectionTime))
				server, err := p.read(2 * silenceDetectionTime)
				require.NoError(p.t, err)
				require.Equal(p.t, 1, server)
				_, err = p.write(p.db, 5*time.Second)
				require.Error(p.t, err)
			}
		})
	}
}

func TestKeysAndBalancersAloneSpreadNoMesh(t *testing.T) {
	for keys, want := range map[string]struct{ withKey, without []int }{
		"":                                   {[]int{0}, []int{0}},
		"balancer=round_robin":               {[]int{0}, []int{0}},
		"max_writers=2":                      {[]int{0, 1}, []int{0}},
		"max_writers=2 balancer=round_robin": {[]int{0, 1}, []int{0, 1}},
	} {
		onMesh(t, keys, func(p *meshProgram) {
			serversOf := func(key func(int) string) (servers []int) {
				for i := range 20 {
					p.lastID++
					_, err := p.db.ExecContext(driver.WithKey(p.t.Context(), key(i)), insertSQL, p.lastID)
					require.NoError(p.t, err)
					servers = append(servers, p.env.sessionOf(p.lastID).serverNumber)
				}
				slices.Sort(servers)
				return slices.Compact(servers)
			}
			require.Equal(p.t, want.withKey, serversOf(strconv.Itoa), keys)
			require.Equal(p.t, want.without, serversOf(func(int) string { return "" }), keys)
		})
	}
}
