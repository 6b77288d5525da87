package sql_test

import (
	"context"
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

// logIn is open for any role and database.
func logIn(sim *simnode.Sim, node int, role, database string) (*pgx.Conn, error) {
	cfg, err := pgx.ParseConfig("postgres://" + role + "@" + sim.Node(node).Addr() + "/" + database + "?sslmode=disable")
	if err != nil {
		return nil, err
	}
	cfg.DialFunc = sim.Dial
	return pgx.ConnectConfig(context.Background(), cfg)
}

// into is connect for any database.
func into(t *testing.T, sim *simnode.Sim, node int, database string) *pgx.Conn {
	t.Helper()
	conn, err := logIn(sim, node, "postgres", database)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func refusedLogin(t *testing.T, sim *simnode.Sim, node int, database, code string) {
	t.Helper()
	_, err := logIn(sim, node, "postgres", database)
	simbed.ServerError(t, err, code)
}

// withTemplate makes the database migrated, with so many rows in its table t, and returns a session
// of node 1 in postgres.
func withTemplate(t *testing.T, sim *simnode.Sim, rows int) *pgx.Conn {
	admin := simbed.Connect(t, sim, 1)
	simbed.Exec(t, admin, "create database migrated")
	conn := into(t, sim, 1, "migrated")
	simbed.Exec(t, conn, fmt.Sprintf(`create table t (id serial primary key, n int); create index on t (abs(n)); create sequence unused;
		insert into t (n) select generate_series(1, %d)`, rows))
	require.NoError(t, conn.Close(t.Context()))
	return admin
}

// Tests that run in parallel each copy a template, use the copy on other nodes, and drop it.
func TestDatabasePerTest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, mode := range []simnode.Mode{simnode.Strict, simnode.Eventual} {
		simbed.Virtual(t, simnode.Config{Mode: mode, Latency: time.Millisecond, Jitter: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
			admin := withTemplate(t, sim, 3)
			var tests sync.WaitGroup
			for i := range 12 {
				creator := simbed.Connect(t, sim, i%3+1)
				tests.Go(func() { assert.NoError(t, useOnce(sim, creator, (i+1)%3+1, fmt.Sprint("test_", i))) })
			}
			tests.Wait()
			simbed.EqualCaches(t, sim)
			require.Equal(t, "4", simbed.Value(t, admin, "select count(*) from pg_database"))
		})
	}
}

func useOnce(sim *simnode.Sim, creator *pgx.Conn, node int, name string) error {
	ctx := context.Background()
	if _, err := creator.Exec(ctx, "create database "+name+" template migrated"); err != nil {
		return err
	}
	conn, err := logIn(sim, node, "postgres", name)
	if err != nil {
		return err
	}
	var rows, first int
	err = conn.QueryRow(ctx, "insert into t (n) values (0) returning (select count(*) from t), nextval('unused')").Scan(&rows, &first)
	if _ = conn.Close(ctx); err != nil || rows != 3 || first != 1 {
		return fmt.Errorf("%s has %d rows, and its sequence begins at %d: %w", name, rows, first, err)
	}
	_, err = creator.Exec(ctx, "drop database "+name)
	return err
}

// Copies share the OIDs of their tables, and no lock, conflict or notification.
func TestCopiesDoNotMeet(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		simbed.Exec(t, withTemplate(t, sim, 3), "create database copy template migrated")
		for node := 1; node <= 2; node++ {
			a, b, beside := into(t, sim, 1, "migrated"), into(t, sim, node, "copy"), into(t, sim, 3, "copy")
			simbed.Exec(t, a, "begin; lock t; select pg_advisory_xact_lock(1)")
			simbed.Exec(t, b, "set lock_timeout = 100; begin; lock t; select pg_advisory_xact_lock(1)")
			require.Equal(t, "f", simbed.Value(t, beside, "select pg_try_advisory_lock(1)"))
			require.Equal(t, "copy copy migrated migrated", simbed.Value(t, beside,
				"select string_agg(datname, ' ' order by datname) from pg_locks join pg_database d on d.oid = database where pid <> pg_backend_pid()"))
			simbed.Exec(t, a, "commit")
			simbed.Exec(t, b, "commit")

			for _, conn := range []*pgx.Conn{a, b} {
				simbed.Exec(t, conn, "listen news")
				simbed.Exec(t, conn, "begin isolation level serializable; update t set n = (select sum(n) from t); select pg_notify('news', current_database())")
			}
			simbed.Exec(t, a, "commit")
			simbed.Exec(t, b, "commit")
			heard, err := b.WaitForNotification(t.Context())
			require.NoError(t, err)
			require.Equal(t, "copy", heard.Payload)

			simbed.Exec(t, b, "begin; update t set n = 0 where id = 1")
			simbed.Exec(t, beside, "update t set n = 1 where id = 1")
			require.Contains(t, simbed.Fails(t, b, "40001", "commit").Detail, `table "t", key (id)=(1)`)
		}
	})
}

func TestDatabaseInUseOnAnotherNode(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin := withTemplate(t, sim, 3)
		user := into(t, sim, 2, "migrated")
		for _, sql := range []string{"drop database migrated", "create database copy template migrated", "alter database migrated rename to other"} {
			require.Equal(t, "There is 1 other session using the database.", simbed.Fails(t, admin, "55006", sql).Detail)
		}

		copied := begun(admin, "create database copy template migrated")
		synctest.Wait()
		simbed.Exec(t, user, "insert into t default values")
		require.NoError(t, user.Close(t.Context()))
		require.NoError(t, copied(), "it has waited for the session")
		user = into(t, sim, 2, "copy")
		require.Equal(t, "4", simbed.Value(t, user, "select count(*) from t"))

		simbed.Exec(t, user, "begin; insert into t default values")
		simbed.Exec(t, admin, "drop database copy with (force)")
		_, err := user.Exec(t.Context(), "commit")
		require.Error(t, err)
		refusedLogin(t, sim, 2, "copy", "3D000")

		into(t, sim, 3, "migrated")
		sim.Node(3).Kill()
		simbed.Exec(t, admin, "drop database migrated")
	})
}

func TestForceNeedsTheRightToEndSessions(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin := simbed.Connect(t, sim, 1)
		simbed.Exec(t, admin, "create role keeper login; create role guest login")
		simbed.Exec(t, admin, "create database d owner keeper connection limit 1")
		guest, err := logIn(sim, 2, "guest", "d")
		require.NoError(t, err)
		defer func() { _ = guest.Close(context.Background()) }()
		_, err = logIn(sim, 3, "guest", "d")
		simbed.ServerError(t, err, "53300")
		simbed.Exec(t, admin, "set role keeper")
		simbed.Fails(t, admin, "42501", "drop database d (force)")
		simbed.Exec(t, guest, "select 1")
		simbed.Exec(t, simbed.Connect(t, sim, 1), "grant pg_signal_backend to keeper")
		simbed.Exec(t, admin, "drop database d (force)")
	})
}

func TestForceWithAFrozenNode(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin := withTemplate(t, sim, 3)
		user := into(t, sim, 3, "migrated")
		simbed.Exec(t, user, "begin; insert into t default values")
		thaw := sim.Node(3).Freeze()
		committed := begun(user, "commit")
		simbed.Exec(t, admin, "drop database migrated with (force)")
		thaw()
		require.Error(t, committed())
		simbed.Ready(t, sim)
		simbed.EqualCaches(t, sim)
	})
}

// Logins and commands wait for the outcome of a command on their name.
func TestNameIsReserved(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin, rival := withTemplate(t, sim, 3), simbed.Connect(t, sim, 2)
		simbed.Exec(t, admin, "begin; alter database migrated rename to other")
		created := begun(rival, "create database other")
		var login sync.WaitGroup
		login.Go(func() {
			_, err := logIn(sim, 3, "postgres", "migrated")
			assert.Equal(t, "3D000", simbed.CodeOf(err))
		})
		synctest.Wait()
		simbed.Exec(t, admin, "commit")
		simbed.ServerError(t, created(), "42P04")
		login.Wait()
	})
}

// A node that is behind doesn't deny a database, and doesn't admit to one that is gone.
func TestLoginOnALaggingNode(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Mode: simnode.Eventual}, func(t *testing.T, sim *simnode.Sim) {
		admin := withTemplate(t, sim, 3)
		require.NoError(t, sim.Node(2).SetLag(300*time.Millisecond))
		require.NoError(t, sim.Node(3).SetLag(time.Minute))
		simbed.Exec(t, admin, "alter database migrated rename to other")
		refusedLogin(t, sim, 2, "migrated", "3D000")
		require.Equal(t, "3", simbed.Value(t, into(t, sim, 2, "other"), "select count(*) from t"))
		refusedLogin(t, sim, 3, "other", "57P03")
		simbed.Connect(t, sim, 3)
	})
}

// A database is there with all its rows or not at all, whenever the node that copies or drops it
// dies, and the node has the same when it is back.
func TestDatabasesAreAtomic(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	simbed.Virtual(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
		admin := withTemplate(t, sim, 1200)
		there := func() bool {
			return simbed.Value(t, admin, "select count(*) from pg_database where datname = 'copy'") == "1"
		}
		for _, sql := range []string{"create database copy template migrated", "drop database copy"} {
			before, attempts := there(), 0
			for ; there() == before; attempts++ { // each kill comes later, until one is too late
				require.Less(t, attempts, 200, sql)
				done := begun(simbed.Connect(t, sim, 2), sql)
				<-time.After(time.Duration(attempts) * 2 * time.Millisecond)
				restart := sim.Node(2).Kill()
				_ = done()
				restart()
				simbed.Ready(t, sim)
				simbed.EqualCaches(t, sim)
				if !there() {
					refusedLogin(t, sim, 2, "copy", "3D000")
					continue
				}
				conn := into(t, sim, 2, "copy")
				require.Equal(t, "1200 7", simbed.Value(t, conn, "select count(*) || ' ' || (select id from t where abs(n) = 7) from t"))
				require.NoError(t, conn.Close(t.Context()))
			}
			require.Greater(t, attempts, 1, sql)
		}
	})
}

func TestRefusedCommitLeavesDatabasesAlone(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin := withTemplate(t, sim, 3)
		_, err := sim.Node(1).RejectCommits(2)
		require.NoError(t, err)
		simbed.Fails(t, admin, "40001", "create database copy template migrated")
		simbed.Fails(t, admin, "40001", "drop database migrated")
		refusedLogin(t, sim, 2, "copy", "3D000")
		require.Equal(t, "3", simbed.Value(t, into(t, sim, 2, "migrated"), "select count(*) from t"))
	})
}

// A change of a role reaches the prepared statements of other databases.
func TestPoliciesFollowRolesInAllDatabases(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin, conn := withTemplate(t, sim, 3), into(t, sim, 2, "migrated")
		simbed.Exec(t, conn, "create role reader bypassrls; grant select on t to reader; alter table t enable row level security; set role reader")
		require.Equal(t, "3", simbed.Value(t, conn, "prepare q as select count(*) from t; execute q"))
		simbed.Exec(t, admin, "alter role reader nobypassrls")
		require.Equal(t, "0", simbed.Value(t, conn, "execute q"))
		require.Equal(t, "1 object in database migrated", simbed.Fails(t, admin, "2BP01", "drop role reader").Detail)
	})
}

func TestDatabaseOptionsThatAreNotSimulated(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin := simbed.Connect(t, sim, 1)
		for _, option := range []string{"ENCODING 'LATIN1'", "LC_COLLATE 'C'", "LOCALE 'de_DE.UTF-8'", "LOCALE_PROVIDER 'icu'", "TABLESPACE 'fast'", "OID '20000'"} {
			require.Contains(t, simbed.Fails(t, admin, "0A000", "create database d template template0 "+option).Message, option)
		}
	})
}

// A command on a database counts for logins even if its client never hears of the commit.
func TestLoginAfterALostReply(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Mode: simnode.Eventual}, func(t *testing.T, sim *simnode.Sim) {
		admin := withTemplate(t, sim, 3)
		require.NoError(t, into(t, sim, 2, "migrated").Close(t.Context()))
		require.NoError(t, sim.Node(2).SetLag(300*time.Millisecond))
		_, err := sim.Node(1).DropCommitReply(simnode.AfterCommit, 1)
		require.NoError(t, err)
		_, err = admin.Exec(t.Context(), "alter database migrated rename to other")
		require.Error(t, err)
		refusedLogin(t, sim, 2, "migrated", "3D000")
		require.Equal(t, "3", simbed.Value(t, into(t, sim, 2, "other"), "select count(*) from t"))
	})
}

// A login cuts names to 63 bytes, as the commands that have made them did.
func TestLoginWithLongNames(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin, name := simbed.Connect(t, sim, 1), strings.Repeat("n", 70)
		simbed.Exec(t, admin, "create role "+name+" login")
		simbed.Exec(t, admin, "create database "+name)
		conn, err := logIn(sim, 2, name, name)
		require.NoError(t, err)
		require.Equal(t, name[:63], simbed.Value(t, conn, "select current_database()"))
		require.NoError(t, conn.Close(t.Context()))
	})
}

// Changes of roles conflict neither with writers of tables with policies nor with each other.
func TestRolesChangeBesidePolicies(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin, rival, writer := withTemplate(t, sim, 3), simbed.Connect(t, sim, 3), into(t, sim, 2, "migrated")
		simbed.Exec(t, writer, "alter table t enable row level security; create role app; create role a; create role b")
		simbed.Exec(t, writer, "begin; insert into t default values")
		simbed.Exec(t, rival, "begin; grant app to b")
		simbed.Exec(t, admin, "grant app to a; alter role a login")
		simbed.Exec(t, rival, "commit")
		simbed.Exec(t, writer, "commit")
	})
}

// A prepared statement follows the roles of its user, and those of the owner of a view.
func TestPreparedStatementsFollowMemberships(t *testing.T) {
	// Only in version 15 does a membership follow a later ALTER ROLE … NOINHERIT.
	simbed.Virtual(t, simnode.Config{ServerVersion: 15}, func(t *testing.T, sim *simnode.Sim) {
		admin, conn := withTemplate(t, sim, 3), into(t, sim, 2, "migrated")
		simbed.Exec(t, conn, `create role app; create role reader; create role viewer; alter table t enable row level security;
			create policy p on t to app using (n > 1); create view v as select * from t; alter view v owner to viewer;
			create function f() returns bigint language plpgsql as 'begin return (select count(*) from t); end';
			grant select on t, v to public; set role reader;
			prepare q as select concat((select count(*) from t), (select count(*) from v), f())`)
		for _, step := range [][2]string{
			{"select 1", "000"},
			{"grant app to reader", "202"},
			{"grant app to viewer", "222"},
			{"alter role reader noinherit", "020"},
			{"alter role viewer bypassrls", "030"},
			{"alter role reader superuser", "333"},
			{"alter role reader nosuperuser inherit", "232"},
			{"revoke app from reader", "030"},
		} {
			simbed.Exec(t, admin, step[0])
			require.Equal(t, step[1], simbed.Value(t, conn, "execute q"), step[0])
		}
	})
}

// Descriptors have their owners by name, and a rename doesn't reach a copy that it can't see.
func TestCopyBesideARenamedOwner(t *testing.T) {
	simbed.Apart(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		admin, template, renamer := withTemplate(t, sim, 3), into(t, sim, 1, "migrated"), simbed.Connect(t, sim, 2)
		simbed.Exec(t, template, "create role before; alter table t owner to before")
		require.NoError(t, template.Close(t.Context()))
		simbed.Exec(t, renamer, "begin; alter role before rename to after")
		simbed.Exec(t, admin, "create database copied template migrated")
		_, err := renamer.Exec(t.Context(), "commit")
		simbed.ServerError(t, err, "40001")
		require.Equal(t, "before", simbed.Value(t, into(t, sim, 3, "copied"), "select tableowner::text from pg_tables where tablename = 't'"))
	})
}
