package simtest_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// usersServer is a server with databases and roles of its user, which no run may change.
type usersServer struct {
	*pgtest.Server
	admin *pgx.Conn
	on    simtest.Option
}

func startUsersServer(t *testing.T) usersServer {
	t.Helper()
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	s := usersServer{Server: pgtest.Start(t, pgtest.Options{})}
	s.admin, s.on = dial(t, s.DSN()), simtest.OnPostgres(s.DSN())
	for _, sql := range []string{
		"create role clerk login", "create role idle", "create role tester login createdb createrole",
		"create database shop owner clerk", `create database "Big Shop"`, "grant create on database shop to tester",
	} {
		simbed.Exec(t, s.admin, sql)
	}
	return s
}

func dial(t *testing.T, dsn string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// state describes all databases and roles, except for the databases of simtest itself.
func (s usersServer) state(t *testing.T) string {
	return simbed.Value(t, s.admin, `select string_agg(line, e'\n' order by line) from (
		select (datname, datdba, datallowconn, datconnlimit, datcollate, datacl)::text from pg_database where datname !~ '^anywriter'
		union all select a::text from pg_authid a
		union all select m::text from pg_auth_members m
		union all select s::text from pg_db_role_setting s
		union all select d::text from pg_shdescription d) as lines(line)`)
}

func (s usersServer) hasRole(t *testing.T, name string) bool {
	return simbed.Ask(t, s.admin, "select count(*) from pg_roles where rolname = '"+name+"'") > 0
}

// naming returns a URL with another database.
func naming(dsn, database string) string {
	u, _ := url.Parse(dsn)
	u.Path = "/" + database
	return u.String()
}

func requireRefused(t *testing.T, err error) {
	t.Helper()
	require.Contains(t, simbed.ServerError(t, err, "42501").Message, "run")
}

// senders are the ways in which a client can send one command.
var senders = map[string]func(context.Context, *pgconn.PgConn, string) error{
	"Query": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		return conn.Exec(ctx, sql).Close()
	},
	"extended": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		return conn.ExecParams(ctx, sql, nil, nil, nil, nil).Read().Err
	},
	"prepared": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		if _, err := conn.Prepare(ctx, "", sql, nil); err != nil {
			return err
		}
		return conn.ExecPrepared(ctx, "", nil, nil, nil).Read().Err
	},
	"several commands": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		return conn.Exec(ctx, "select ';'; "+sql+"; select 1").Close()
	},
	"a script with COMMIT": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		return conn.Exec(ctx, "begin; select 1; commit; begin; "+sql+"; commit; select 1").Close()
	},
	"a long script": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		return conn.Exec(ctx, "select length('"+strings.Repeat("x", 1100_000)+"'); "+sql).Close()
	},
	"a transaction": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		return inTurn(ctx, conn, "begin isolation level repeatable read", "savepoint a", sql, "commit")
	},
	"a chain": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		return inTurn(ctx, conn, "begin", sql, "commit and chain", "rollback")
	},
	"a batch": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		return inBatch(ctx, conn, "select 1", sql, "select 2")
	},
	"a batch with COMMIT": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		return inBatch(ctx, conn, "begin", sql, "commit", "select 2")
	},
	"a batch with a chain": func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
		return inBatch(ctx, conn, "begin", sql, "commit and chain", "rollback")
	},
}

func inTurn(ctx context.Context, conn *pgconn.PgConn, commands ...string) (err error) {
	for i := 0; i < len(commands) && err == nil; i++ {
		err = conn.Exec(ctx, commands[i]).Close()
	}
	return err
}

func inBatch(ctx context.Context, conn *pgconn.PgConn, commands ...string) error {
	var batch pgconn.Batch
	for _, sql := range commands {
		batch.ExecParams(sql, nil, nil, nil, nil)
	}
	return conn.ExecBatch(ctx, &batch).Close()
}

func TestLoginsToOtherDatabasesAreRefused(t *testing.T) {
	s := startUsersServer(t)
	db := simtest.New(t, nil, s.on)
	other := simtest.New(t, nil, s.on)
	for _, name := range []string{"shop", "Big Shop", "postgres", "template1", "", connectByDSN(t, other, false).Config().Database} {
		t.Run("database "+name, func(t *testing.T) {
			_, err := pgx.Connect(t.Context(), naming(db.DSN(), name))
			requireRefused(t, err)
		})
	}
	t.Run("a missing database", func(t *testing.T) {
		_, err := pgx.Connect(t.Context(), naming(db.DSN(), "nowhere"))
		simbed.ServerError(t, err, "3D000")
	})

	t.Run("explore", func(t *testing.T) {
		visitShop := func(ctx context.Context, c *simtest.Copy) error {
			conn, err := pgx.Connect(ctx, naming(c.DSN(), "shop"))
			if err != nil {
				return err
			}
			defer conn.Close(ctx)
			_, err = conn.Exec(ctx, "create table if not exists visits (n int); insert into visits values (1)")
			return err
		}
		explorer := simtest.Explorer{Schema: counter, Budget: explore.Budget{Runs: 8}, Options: []simtest.Option{s.on}}
		test := runInner(t, func(t testing.TB) {
			explorer.Run(t, func(ctx context.Context, c *simtest.Copy) (any, error) { return visitShop(ctx, c) == nil, nil })
		})
		assert.True(t, test.failed)
		assert.Contains(t, test.log.String(), `database "shop"`, "also if the program hides the error")
		r := explorer.Report(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
			_ = visitShop(ctx, c)
			return countOnce(ctx, c)
		})
		assert.Contains(t, strings.Join(r.Notes, " "), `database "shop"`)
		require.Equal(t, 0, simbed.Ask(t, dial(t, naming(s.DSN(), "shop")), "select count(*) from pg_tables where tablename = 'visits'"))
	})

	aliased := startAliases(t, s.Addr(), func(name string) string {
		if name == "alias" || strings.HasPrefix(name, "anywriter_explore") {
			return "shop"
		}
		return name
	})
	t.Run("an alias", func(t *testing.T) {
		db := simtest.New(t, nil, simtest.OnPostgres(aliased))
		_, err := pgx.Connect(t.Context(), naming(db.DSN(), "alias"))
		requireRefused(t, err)
		require.ErrorContains(t, err, `"shop"`)

		// This client doesn't wait for the end of its login.
		conn, err := net.Dial("tcp", db.Sim.Node(1).Addr())
		require.NoError(t, err)
		defer conn.Close()
		frontend := pgproto3.NewFrontend(conn, conn)
		frontend.Send(&pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersionNumber, Parameters: map[string]string{"user": "postgres", "database": "alias"}})
		frontend.Send(&pgproto3.Query{String: "create table early ()"})
		require.NoError(t, frontend.Flush())
		_, _ = io.Copy(io.Discard, conn)
		require.Equal(t, 0, simbed.Ask(t, dial(t, naming(s.DSN(), "shop")), "select count(*) from pg_tables where tablename = 'early'"))
	})
	t.Run("the run's own name is an alias", func(t *testing.T) {
		_, err := explore.Run(t.Context(), explore.Config{
			Postgres: aliased, Programs: []explore.Program{func(context.Context, explore.Copy) (string, error) { return "", nil }},
			Init: func(context.Context, string) error { return errors.New("Init has run") },
		})
		require.ErrorContains(t, err, `database "shop"`)
	})
}

// startAliases starts a proxy that changes the database of each login, as a pooler can. It returns its URL.
func startAliases(t *testing.T, server string, resolve func(string) string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	t.Cleanup(func() { stop(); _ = listener.Close(); running.Wait() })
	serve := func(client net.Conn) {
		defer client.Close()
		first, err := pgproto3.NewBackend(client, client).ReceiveStartupMessage()
		if err != nil {
			return
		}
		if startup, ok := first.(*pgproto3.StartupMessage); ok {
			startup.Parameters["database"] = resolve(startup.Parameters["database"])
		}
		backend, err := net.Dial("tcp", server)
		if err != nil {
			return
		}
		defer context.AfterFunc(ctx, func() { _ = backend.Close() })()
		packet, _ := first.Encode(nil)
		_, _ = backend.Write(packet)
		running.Go(func() { _, _ = io.Copy(backend, client); _ = backend.Close() }) // ends with client
		_, _ = io.Copy(client, backend)
	}
	running.Go(func() { // ends with the listener
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			running.Go(func() { serve(client) }) // ends with stop
		}
	})
	return "postgres://postgres@" + listener.Addr().String() + "/postgres?sslmode=disable"
}

func TestChangesOfOtherDatabasesAndRolesAreRefused(t *testing.T) {
	s := startUsersServer(t)
	db := simtest.New(t, sqlText(`create role own;
		create function run(sql text) returns void language plpgsql as 'begin execute ''alter database '' || sql; end';
		create function indirect() returns void language sql as $$ select run('shop set work_mem = 777') $$;
		create function quoted() returns void language sql as 'update "pg_database" set datconnlimit = 19 where datname = ''shop''';
		create function standard() returns void begin atomic update pg_database set datconnlimit = 20 where datname = 'shop'; end`), s.on)
	simbed.Exec(t, s.admin, "create database spare")
	before := s.state(t)
	refused := func(t *testing.T, send func(context.Context, *pgconn.PgConn, string) error, sql string) {
		conn := connectByDSN(t, db, false)
		defer conn.Close(t.Context())
		err := send(t.Context(), conn.PgConn(), sql)
		now := s.state(t)
		was := before
		before = now
		require.Equal(t, was, now)
		requireRefused(t, err)
		simbed.Exec(t, conn, "rollback")
		require.Equal(t, 1, simbed.Ask(t, conn, "select 1"), "the session goes on")
	}
	for _, sql := range []string{
		"alter database shop set search_path = elsewhere",
		"alter database shop connection limit 0",
		"alter database shop set tablespace pg_default",
		"comment on database shop is 'test'",
		"grant all on database shop to own",
		"revoke connect on database shop from public",
		"alter role own in database shop set work_mem = 777",
		"alter role all set work_mem = 777",
		"alter user clerk password 'changed'",
		"alter role current_user set work_mem = 777",
		"grant clerk to idle",
		"drop owned by tester",
		"reassign owned by clerk to own",
		"alter database shop owner to own",
		"update pg_database set datallowconn = false where datname = 'shop'",
		`update "pg_database" set datconnlimit = 11 where datname = 'shop'`,
		`update"pg_catalog" . /* all */ "pg_database"set datconnlimit = 12 where datname = 'shop'`,
		`update U&"pg\005fdatabase" set datconnlimit = 13 where datname = 'shop'`,
		`update U&"pg!005fcatalog" uescape '!'.pg_database set datconnlimit = 14 where datname = 'shop'`,
		"UPDATE ONLY (Pg_Database) SET datconnlimit = 15 WHERE datname = 'shop'",
		`with changed as (update "pg_database" set datconnlimit = 16 where datname = 'shop' returning 1) table changed`,
		`explain analyze update "pg_database" set datconnlimit = 17 where datname = 'shop'`,
		"merge into pg_database using (select) as s on datname = 'shop' when matched then update set datconnlimit = 18",
		"update pg_database set datcollate = 'POSIX' where datname = 'Big Shop'",
		`update "pg_authid" set rolconnlimit = 3 where rolname = 'clerk'`,
		"insert into pg_db_role_setting select oid, 0, '{work_mem=780}' from pg_database where datname = 'Big Shop'",
		"delete from pg_auth_members where roleid = 'pg_read_all_stats'::regrole",
		"update pg_shdescription set description = 'changed'",
		"update pg_tablespace set spcoptions = '{seq_page_cost=2}'",
		"delete from pg_shdepend where refobjid = 'clerk'::regrole",
		`insert into pg_database select (jsonb_populate_record(d, '{"oid": 9999, "datname": "added"}')).* from pg_database d where datname = 'shop'`,
		"delete from pg_database where datname = 'spare'",
		"select quoted()",
		"select standard()",
		"do $$ begin execute format('alter %s %I set work_mem = 778', 'database', 'sh' || 'op'); end $$",
		"do $$ begin alter role clerk password 'other'; end $$",
		"do $$ begin drop role idle; end $$",
		"select 1; do $$ begin execute 'alter ' || 'database shop set work_mem = 779'; end $$; select 2",
		"select indirect()",
		"do $$ begin alter role clerk password 'third'; end $$; analyze pg_am",
		"reassign owned by clerk to own; analyze pg_am",
		"alter system set work_mem = 777",
		"create database stolen template shop",
		"drop role if exists missing, tester",
		`alter database "Big Shop" rename to small`,
		`drop database U&"Big\0020Shop"`,
		"/* reset */ DROP/**/DATABASE\nIF EXISTS Shop WITH (FORCE)",
	} {
		t.Run(sql, func(t *testing.T) { refused(t, senders["Query"], sql) })
	}
	for name, send := range senders {
		t.Run(name, func(t *testing.T) {
			refused(t, send, "drop database template1")
			refused(t, send, fmt.Sprintf("do $$ begin comment on database postgres is '%s'; end $$", name))
		})
	}
	t.Run("backslashes", func(t *testing.T) {
		refused(t, func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
			return inTurn(ctx, conn, "set standard_conforming_strings = off", sql)
		}, `select 'O\'Brien'; begin; do $$ begin comment on database postgres is null; end $$; commit; select 'D\'Arcy'`)
	})
	t.Run("a prepared statement", func(t *testing.T) {
		refused(t, func(ctx context.Context, conn *pgconn.PgConn, sql string) error {
			return inTurn(ctx, conn, "prepare p as update pg_database set datconnlimit = 9 where datname = 'shop'", sql)
		}, "execute p")
	})
	t.Run("the run's own row of pg_database", func(t *testing.T) {
		simbed.Exec(t, connectByDSN(t, db, false), `update "pg_database" set datconnlimit = -1 where datname = current_database()`)
	})
	t.Run("a deferred trigger", func(t *testing.T) {
		db := simtest.New(t, sqlText(`create table late ();
			create function late() returns trigger language plpgsql as 'begin alter database shop connection limit 4; return null; end';
			create constraint trigger late after insert on late initially deferred for each row execute function late()`), s.on)
		conn := connectByDSN(t, db, false)
		was := s.state(t)
		requireRefused(t, inTurn(t.Context(), conn.PgConn(), "insert into late default values"))
		requireRefused(t, inTurn(t.Context(), conn.PgConn(), "begin", "insert into late default values", "commit"))
		require.Equal(t, was, s.state(t))
	})
	t.Run("a block that commits", func(t *testing.T) {
		conn := connectByDSN(t, db, false)
		simbed.Exec(t, conn, "do $$ begin create table users (role text); grant all on users to own; commit; end $$")
		simbed.Exec(t, conn, "create procedure backfill() language plpgsql as $$ begin -- create user rows\n commit; end $$; grant all on users to own")
		simbed.Exec(t, conn, "call backfill()")
		simbed.Exec(t, conn, `do $$ begin insert into users select datname from "pg_database"; commit; end $$`)
		simbed.Fails(t, conn, "2D000", `do $$ begin update "pg_database" set datconnlimit = 21 where datname = 'shop'; commit; end $$`)
		refusal := simbed.Fails(t, conn, "2D000", "do $$ begin alter database postgres connection limit 50; commit; end $$")
		require.Contains(t, refusal.Hint, "checks")
		require.Equal(t, before, s.state(t))
	})
}

func TestASchemaDropsNoOtherDatabase(t *testing.T) {
	s := startUsersServer(t)
	before := s.state(t)
	for text, want := range map[string]string{
		"drop database if exists shop;\ncreate database shop": `1.sql:1: database "shop"`,
		"drop database shop;\n\\connect shop\n":               `\connect`,
	} {
		test := runInner(t, func(t testing.TB) { simtest.New(t, sqlText(text), s.on) })
		require.Equal(t, before, s.state(t))
		require.True(t, test.failed)
		require.Contains(t, test.log.String(), want)
	}
}

func TestWhatARunCreatesEndsWithIt(t *testing.T) {
	s := startUsersServer(t)
	for _, user := range []string{"postgres", "tester"} {
		on := simtest.OnPostgres(strings.Replace(s.DSN(), "//postgres@", "//"+user+"@", 1))
		before := s.state(t)
		t.Run(user, func(t *testing.T) {
			db := simtest.New(t, nil, on)
			conn := connectByDSN(t, db, false)
			for _, sql := range []string{
				"drop database if exists mine", "create database mine", "drop database mine", "create database mine",
				`alter database mine rename to "It's"`, `create database second template "It's" is_template true`,
				"create role a login; alter role a password 'a'; grant a to current_user; comment on role a is 'mine'",
				"alter role a rename to b", `grant all on database "It's" to b`, "alter role b in database second set work_mem = 777",
				"create table t (); grant all on t to b", "create role gone", "drop role gone",
				"do $$ begin execute format('create role %I', 'r' || pg_backend_pid()); end $$",
				"do $$ begin execute format('alter database %I set work_mem = 777', current_database()); end $$",
				"create function tenant(n text) returns void language plpgsql as $$ begin execute 'create role ' || n; end $$",
				"select tenant('called')",
				`create table tenants (n text);
				create function added() returns trigger language plpgsql as $$ begin perform tenant(new.n); return new; end $$;
				create trigger added after insert on tenants for each row execute function added()`,
				"insert into tenants values ('triggered')",
			} {
				simbed.Exec(t, conn, sql)
			}
			if user == "postgres" {
				simbed.Exec(t, conn, "grant set on parameter work_mem to b; grant create on tablespace pg_default to b")
			}
			simbed.Exec(t, dial(t, naming(db.DSN(), "It's")), "create table t (); grant all on t to b")
			for name, send := range senders {
				require.NoError(t, send(t.Context(), conn.PgConn(), `create role "`+name+`"`), name)
				require.True(t, s.hasRole(t, name), name)
			}
		})
		require.Equal(t, before, s.state(t))
	}

	t.Run("but nothing that another client creates", func(t *testing.T) {
		runInner(t, func(inner testing.TB) {
			conn := connectByDSN(t, simtest.New(inner, nil, s.on), false)
			for _, sql := range []string{"begin", "create role undone", "rollback", "create role replaced", "create database replaced"} {
				simbed.Exec(t, conn, sql)
			}
			simbed.Exec(t, conn, "begin; create role own")
			for _, sql := range []string{
				"create role undone", "create role meanwhile", "create database meanwhile",
				"drop role replaced", "create role replaced", "drop database replaced", "create database replaced",
			} {
				simbed.Exec(t, s.admin, sql)
			}
			simbed.Exec(t, conn, "commit")
			simbed.Exec(t, conn, "begin isolation level repeatable read; create role early")
			simbed.Exec(t, s.admin, "create role late")
			simbed.Exec(t, conn, "commit")
			simbed.Fails(t, conn, "42P04", "create database meanwhile")
			simbed.Fails(t, conn, "42710", "create role meanwhile")
		})
		require.False(t, s.hasRole(t, "own"))
		require.Equal(t, 6, simbed.Ask(t, s.admin, `select count(*) from (select rolname from pg_roles union all select datname from pg_database) as o(name)
			where name in ('undone', 'meanwhile', 'replaced', 'late')`))
	})

	t.Run("a role lasts while another run uses it", func(t *testing.T) {
		const ensure = "do $$ begin create role shared; exception when duplicate_object then null; end $$; alter role shared login"
		second := connectByDSN(t, simtest.New(t, nil, s.on), false)
		t.Run("first", func(t *testing.T) {
			simbed.Exec(t, connectByDSN(t, simtest.New(t, nil, s.on), false), ensure)
			simbed.Exec(t, second, ensure)
			simbed.Fails(t, second, "42501", "drop role shared")
		})
		simbed.Exec(t, second, "set role shared")
	})
	require.False(t, s.hasRole(t, "shared"))

	t.Run("each run of Explore has the schema's, and drops its own", func(t *testing.T) {
		schema := sqlText("create role reader; create database archive; create table t (n int)")
		simtest.Explorer{Schema: schema, Budget: explore.Budget{Runs: 8}, Options: []simtest.Option{s.on}}.Run(t,
			func(ctx context.Context, c *simtest.Copy) (any, error) {
				conn, err := pgx.Connect(ctx, naming(c.DSN(), "archive"))
				if err != nil {
					return nil, err
				}
				_ = conn.Close(ctx)
				_, err = c.Pool().Exec(ctx, "create role member in role reader; insert into t values (1)")
				return nil, err
			})
		require.False(t, s.hasRole(t, "member"))
	})
}

// The database that Config.Postgres names is the user's choice: it is usable, and it stays.
func TestAClusterKeepsTheDatabaseThatItIsGiven(t *testing.T) {
	s := startUsersServer(t)
	sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1, Postgres: naming(s.DSN(), "shop")})
	require.NoError(t, err)
	defer sim.Close()
	conn := dial(t, sim.DSN())
	for _, sql := range []string{
		"create database side template shop", "alter database shop set work_mem = 777",
		"create role passing; create role lasting; create table orders (); alter table orders owner to lasting",
	} {
		simbed.Exec(t, conn, sql)
	}
	require.NoError(t, conn.Close(t.Context()))
	side := dial(t, naming(sim.DSN(), "side"))
	for _, sql := range []string{`drop database "Big Shop"`, "alter database shop rename to old", "drop database shop with (force)"} {
		simbed.Fails(t, side, "42501", sql)
	}
	_, err = pgx.Connect(t.Context(), naming(sim.DSN(), "postgres"))
	requireRefused(t, err)

	require.NoError(t, sim.Close())
	require.Equal(t, 0, simbed.Ask(t, s.admin, "select count(*) from pg_database where datname = 'side'"))
	require.False(t, s.hasRole(t, "passing"))
	require.Equal(t, "lasting", simbed.Value(t, dial(t, naming(s.DSN(), "shop")), "select tableowner::text from pg_tables where tablename = 'orders'"))
}

func TestRolesEndWithTheirProcess(t *testing.T) {
	schema := sqlText(`do $$ begin create role app; exception when duplicate_object then null; end $$;
		alter role app login; create table t (); grant all on t to app`)
	if dsn := os.Getenv(childVariable); dsn != "" {
		conn := connectByDSN(t, simtest.New(t, schema, simtest.OnPostgres(dsn)), false)
		simbed.Exec(t, conn, fmt.Sprint("create database side", os.Getpid()))
		fmt.Println("ready")
		_, _ = io.Copy(io.Discard, os.Stdin)
		simbed.Exec(t, conn, "set role app; table t")
		return
	}
	s := startUsersServer(t)
	before := s.state(t)
	start := func() (*exec.Cmd, io.Closer) {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), childVariable+"="+s.DSN())
		stdin, err := child.StdinPipe()
		require.NoError(t, err)
		stdout, err := child.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, child.Start())
		t.Cleanup(func() { _ = child.Wait() })
		line, _ := bufio.NewReader(stdout).ReadString('\n')
		require.Equal(t, "ready\n", line)
		return child, stdin
	}
	await := func(done func() bool, why string) {
		require.Eventually(t, done, 30*time.Second, 10*time.Millisecond, why)
	}

	first, endFirst := start()
	second, endSecond := start()
	require.NoError(t, errors.Join(endFirst.Close(), first.Wait()))
	await(func() bool { return len(databases(t, s.admin)) == 2 }, "the first process's template is dropped")
	require.NoError(t, errors.Join(endSecond.Close(), second.Wait()))
	await(func() bool { return s.state(t) == before }, "the last process that uses a role drops it")

	killed, _ := start()
	require.NoError(t, killed.Process.Kill())
	await(func() bool { return len(databases(t, s.admin)) == 1 && !strings.Contains(s.state(t), "side") }, "only the test's copy outlasts a kill")
	t.Run("the next run", func(t *testing.T) { simtest.New(t, nil, s.on) })
	require.Equal(t, before, s.state(t))
}
