package cluster_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

const (
	prepareTwice = `prepare "Twice" (int) as select 2 * $1`
	executeTwice = `execute "Twice"(21)`
)

// execInHook returns an AfterConnect that runs sql.
func execInHook(sql string, args ...any) func(context.Context, *pgx.Conn) error {
	return func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, sql, args...)
		return err
	}
}

// sessionSetups are login hooks, each with a query that returns 42 if the hook's work is in place.
var sessionSetups = map[string]struct {
	install func(*cluster.Config)
	check   string
}{
	"PREPARE": {func(c *cluster.Config) { c.AfterConnect = execInHook(prepareTwice) }, executeTwice},
	"PREPARE in pgconn's AfterConnect": {func(c *cluster.Config) {
		c.AfterConnect = nil
		c.Nodes[0].Conn.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error { return conn.Exec(ctx, prepareTwice).Close() }
	}, executeTwice},
	"PREPARE in a function": {func(c *cluster.Config) {
		c.AfterConnect = execInHook("do $do$ begin execute $$" + prepareTwice + "$$; end $do$")
	}, executeTwice},
	"pgconn's Prepare": {func(c *cluster.Config) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.PgConn().Prepare(ctx, "Twice", "select 2 * $1::int", nil)
			return err
		}
	}, executeTwice},
	"pgx's Prepare, by name":    {func(*cluster.Config) {}, "answer"},
	"pgx's Prepare, by EXECUTE": {func(*cluster.Config) {}, "execute answer"},
	"pgx's statement cache": {func(c *cluster.Config) {
		c.AfterConnect = execInHook("select set_config('app.answer', $1, false)", "42")
	}, "select current_setting('app.answer')::int"},
	"pgx's Prepare without a name": {func(c *cluster.Config) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			const sql = "select set_config('app.answer', '42', false)"
			if _, err := conn.Prepare(ctx, sql, sql); err != nil {
				return err
			}
			return execInHook(sql)(ctx, conn)
		}
	}, "select current_setting('app.answer')::int"},
	"other state": {func(c *cluster.Config) {
		c.AfterConnect = execInHook(`create temp table hooked as select 42 as n; listen hooked; select pg_advisory_lock_shared(42);
			create function pg_temp.hooked() returns int language sql as 'select n from hooked';
			declare hooked cursor with hold for select 1; prepare hooked as select pg_temp.hooked()`)
	}, "execute hooked"},
}

func prepareAnswer(c *cluster.Config) {
	c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Prepare(ctx, "answer", "select 42")
		return err
	}
}

// A reset calls the login hooks again. That costs neither the server session nor the hooks' work.
func TestResetKeepsSessionWithLoginHook(t *testing.T) {
	for name, setup := range sessionSetups {
		t.Run(name, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				p := openOurPool(t, drivertest.SharedDSN(t), prepareAnswer, setup.install)
				defer p.close()
				pid := scanned[int](t, p, backendPID)
				for _, request := range []string{
					"set work_mem = '2MB'", "set work_mem = '3MB'", "deallocate all", "listen other", "discard all",
					"prepare other as select 1", "create temp table other ()", "discard plans", "reset all",
				} {
					mustExec(t, p, request)
					require.Equal(t, 42, scanned[int](t, p, setup.check), request)
					require.Equal(t, pid, scanned[int](t, p, backendPID), request)
				}
			})
		})
	}
}

func TestResetKeepsDriverStatementsWithLoginHook(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		p := openOurPool(t, drivertest.SharedDSN(t), sessionSetups["PREPARE"].install)
		defer p.close()
		const preparedAt = "select prepare_time::text from pg_prepared_statements where statement = current_query()"
		before := scanned[string](t, p, preparedAt)
		mustExec(t, p, "set work_mem = '2MB'")
		require.Equal(t, before, scanned[string](t, p, preparedAt))
	})
}

func TestResetKeepsSimulatedSessionWithLoginHook(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		p := openOurPool(t, sim.DSN(), sessionSetups["PREPARE"].install, func(c *cluster.Config) { c.DialFunc = sim.Dial })
		defer p.close()
		for range 20 {
			mustExec(t, p, "set application_name = 'request'")
			require.Equal(t, 42, scanned[int](t, p, executeTwice))
		}
		require.EqualValues(t, 1, p.stat().NewConnsCount())
	})
}

// Behind a pooler the driver deallocates nothing, because the names may be another client's.
// It replaces its connection to the pooler instead.
func TestLoginHookPreparesBehindSessionPooler(t *testing.T) {
	bouncer := drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "session"}})
	virtualtime.Test(t, func(t *testing.T) {
		p := openOurPool(t, bouncer.DSN(), sessionSetups["PREPARE"].install)
		defer p.close()
		for range 5 {
			mustExec(t, p, "set work_mem = '2MB'")
			require.Equal(t, 42, scanned[int](t, p, executeTwice))
		}
	})
}
