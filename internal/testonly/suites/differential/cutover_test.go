package differential_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// In the tests of this file, a server is replaced by one of another cluster, or is made read-only for that.

// blue is the server that a program uses first, and green that of another cluster.
const blue, green = 0, 1

// startGreen makes server green the primary of another cluster.
func startGreen(e *environment) { e.servers[green].standby, e.servers[green].system = false, 8000 }

func makeBlueReadOnly(e *environment) { e.servers[blue].readOnlyDefault = true }

func moveTo(server int) func(*environment) {
	return func(e *environment) { e.addresses[0].target = target(server) }
}

// writeOn returns the server that has committed a write, if one has done so within some seconds.
func (c *containers) writeOn() (server int, err error) {
	err = c.write(within(c.t, 3*time.Second))
	return c.env.sessionOf(c.lastID.Load()).serverNumber, err
}

func (c *containers) requireWriteOn(server int) {
	c.t.Helper()
	got, err := c.writeOn()
	require.NoError(c.t, err)
	require.Equal(c.t, server, got)
}

func TestWritesFollowACutover(t *testing.T) {
	for name, steps := range map[string][]func(*environment){
		"the sessions end":        {makeBlueReadOnly, (*environment).endSessions, moveTo(green)},
		"the sessions stay":       {makeBlueReadOnly, moveTo(green)},
		"the address moves first": {moveTo(green), makeBlueReadOnly},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := openOnlyHost(t, setup{servers: 2, targets: []target{blue}}, "")
				h.env.apply(startGreen)
				h.requireWriteOn(blue)
				for _, step := range steps {
					virtualtime.Sleep(time.Second)
					h.env.apply(step)
				}
				h.requireWriteOn(green)
				require.NoError(t, h.read(t.Context()))
				require.Equal(t, green, h.env.sessionOf(h.lastID.Load()).serverNumber, "reads follow too")

				// Green takes writes, so only Reset leads back.
				h.env.apply(func(e *environment) { e.servers[blue].readOnlyDefault = false })
				h.env.apply(moveTo(blue))
				virtualtime.Sleep(10 * time.Second)
				h.requireWriteOn(green)
				h.pool.Reset()
				h.requireWriteOn(blue)
			})
		})
	}
}

func TestOnlyACutoverLeadsToAnotherCluster(t *testing.T) {
	for name, c := range map[string]struct {
		targets []target
		keys    string
		change  func(*environment)
	}{
		"the old server takes writes": {change: func(*environment) {}},
		"the old server is a standby": {keys: "read_from=any", change: func(e *environment) { e.servers[blue].standby = true }},
		"the new server is a standby": {change: func(e *environment) {
			makeBlueReadOnly(e)
			e.servers[green].standby = true
		}},
		"the new server is read-only too": {change: func(e *environment) {
			makeBlueReadOnly(e)
			e.servers[green].readOnlyDefault = true
		}},
		"the list has another host": {targets: []target{2}, change: makeBlueReadOnly},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := setup{servers: 3, targets: append([]target{blue}, c.targets...), front: noPooler, dialer: plainDialer}
				p := &containers{t: t, env: newEnvironment(t, s)}
				p.pool = openAnywriter(t, p.env.dsn()+" "+c.keys, p.env.dial).(*cluster.Cluster)
				p.env.apply(startGreen)
				p.requireWriteOn(blue)
				p.env.apply(c.change)
				virtualtime.Sleep(time.Second)
				p.env.apply(moveTo(green))
				var calls sync.WaitGroup
				for range 10 { // they need new connections
					calls.Go(func() { _ = p.write(within(t, 3*time.Second)) })
					calls.Go(func() { _ = p.readFor(within(t, 3*time.Second), p.pool, 100*time.Millisecond) })
				}
				calls.Wait()
				_ = p.read(within(t, time.Second))
				for id := range p.lastID.Load() {
					require.NotEqual(t, green, p.env.sessionOf(id+1).serverNumber)
				}
			})
		})
	}
}

func TestWriteInFlightOutlastsAReadOnlyPeriod(t *testing.T) {
	for name, end := range map[string]func(*environment){
		"the server takes writes again": func(e *environment) { e.servers[blue].readOnlyDefault = false },
		"the address moves to the promoted standby": func(e *environment) {
			e.promote(false)
			moveTo(green)(e)
		},
		"the address moves to another cluster": func(e *environment) {
			startGreen(e)
			moveTo(green)(e)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const writers = 4
				h := openOnlyHost(t, setup{servers: 2, targets: []target{blue}}, "")
				reads := h.lastID.Load()
				var calls sync.WaitGroup
				until := time.Now().Add(4 * time.Second)
				for range writers {
					calls.Go(func() {
						for time.Now().Before(until) && assert.NoError(t, h.write(within(t, 10*time.Second))) {
							virtualtime.Sleep(10 * time.Millisecond)
						}
					})
				}
				virtualtime.Sleep(time.Second + probeInterval/2)
				h.env.apply(makeBlueReadOnly)
				virtualtime.Sleep(time.Second)
				h.env.apply(end)
				calls.Wait()
				h.env.locked(func() {
					for id := reads + 1; id <= h.lastID.Load(); id++ {
						assert.Equal(t, 1, h.env.commits[id], "the commits of write %d", id)
					}
				})
			})
		})
	}
}

// requireRefusal checks that a call has failed with the server's 25006, after a number of attempts.
func requireRefusal(t *testing.T, err error, attempts int) {
	t.Helper()
	var refusal *pgconn.PgError
	require.ErrorAs(t, err, &refusal)
	require.Equal(t, "25006", refusal.Code)
	var failed *cluster.OpError
	require.ErrorAs(t, err, &failed)
	require.Equal(t, attempts, failed.Attempts)
}

// The server is a writer, and the statement itself raises the error, as a function may.
func TestOnlyNodeIsAskedTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := openOnlyHost(t, setup{servers: 1, targets: []target{blue}}, "")
		h.env.apply(func(e *environment) { e.primary.workloadError = "25006" })
		began := time.Now()
		requireRefusal(t, h.write(within(t, time.Minute)), 2)
		require.Less(t, time.Since(began), probeInterval)
	})
}

func TestChosenRefusalComesAtOnce(t *testing.T) {
	write := func(ctx context.Context, h *onlyHost) error { return h.write(ctx) }
	for name, c := range map[string]struct {
		server target
		keys   string
		call   func(context.Context, *onlyHost) error
	}{
		"a read-only transaction": {call: func(ctx context.Context, h *onlyHost) error {
			return pgx.BeginTxFunc(ctx, h.pool, pgx.TxOptions{AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, insertSQL, 1)
				return err
			})
		}},
		"a read-only RunTx": {call: func(ctx context.Context, h *onlyHost) error {
			return h.pool.RunTx(ctx, &cluster.RunOptions{ReadOnly: true}, func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, insertSQL, 1)
				return err
			})
		}},
		"target_session_attrs": {server: 1, keys: "target_session_attrs=standby", call: write},
		"WithReadOnly on a standby": {server: 1, keys: "read_from=any", call: func(ctx context.Context, h *onlyHost) error {
			return h.write(cluster.WithReadOnly(ctx))
		}},
		"a hidden write on a standby": {server: 1, keys: "read_from=any", call: func(ctx context.Context, h *onlyHost) error {
			h.env.apply(func(e *environment) { e.servers[1].workloadError = "25006" })
			return h.read(ctx)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := openOnlyHost(t, setup{servers: 2, targets: []target{c.server}}, c.keys)
				began := time.Now()
				requireRefusal(t, c.call(within(t, time.Minute), h), 1)
				require.Less(t, time.Since(began), probeInterval)
			})
		})
	}
}

// pg_upgrade gives the primary a new system identifier.
func TestStandbyOfTheOldVersionIsNamedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openContainers(t, setup{servers: 2}, "", nil)
		c.env.apply(func(e *environment) {
			e.primary.stop(false)
			e.primary.system++
			e.start(e.primary)
		})
		virtualtime.Sleep(2 * time.Second)
		_, err := c.writeOn()
		var mismatch *cluster.IdentityError
		require.ErrorAs(t, err, &mismatch)
		remedies := strings.Split(mismatch.Error(), "; ")[1:]
		require.Contains(t, remedies[0], "stop its former standbys")

		c.env.apply(func(e *environment) { e.servers[1].stop(false) })
		c.requireWriteOn(0)
	})
}
