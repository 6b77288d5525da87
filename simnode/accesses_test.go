package simnode_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const (
	accessedTables = `
		create table k(name text primary key, kind int, u int unique, tags int[]);
		create index on k(kind);
		create index on k using gin(tags);
		create table child(id int primary key, t int references t on delete cascade);
		create index on child(t);
		create table late(id int primary key, t int references t deferrable initially deferred);
		create table heap(n int);
		create table booked(during int4range, exclude using gist (during with &&));
		create function n_of(i int) returns int language plpgsql as 'begin return (select n from t where id = i); end';
		create function copy_n() returns trigger language plpgsql as 'begin new.n = n_of(new.n); return new; end';
		create trigger copy_n before insert on heap for each row execute function copy_n()`
	accessedRows = `
		delete from late; delete from t; delete from k; delete from heap; delete from booked; drop table if exists extra;
		insert into t values (1, 0), (2, 0); insert into child values (1, 1);
		insert into k values ('a', 1, 1, '{1}'), ('ab', 2, 2, '{2}')`
)

// tracer runs one statement at a time, and tells what it has used.
type tracer struct{ accesses []hook.Access }

func trace(sim *simnode.Sim) *tracer {
	r := new(tracer)
	sim.Intercept(hook.Set{
		Detailed: true,
		After:    func(_ hook.Statement, result hook.Result) { r.accesses = append(r.accesses, result.Accesses...) },
		AfterCommit: func(_ hook.Session, c hook.Commit) hook.Action {
			r.accesses = append(r.accesses, c.Accesses...)
			return hook.Action{}
		},
	})
	return r
}

// run uses the extended protocol, and returns the statement's result as text.
func (r *tracer) run(t *testing.T, conn *pgx.Conn, sql string) (string, []hook.Access) {
	r.accesses = nil
	got := conn.PgConn().ExecParams(t.Context(), sql, nil, nil, nil, nil).Read()
	return fmt.Sprintf("%s %s %s", got.CommandTag, got.Rows, simbed.SQLState(got.Err)), r.accesses
}

func conflict(a, b []hook.Access) bool {
	return slices.ContainsFunc(a, func(x hook.Access) bool { return slices.ContainsFunc(b, x.Conflicts) })
}

// The last statements of two scripts conflict or don't. Each script runs alone.
func TestAccessesConflict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	cases := []struct {
		a, b string
		want bool
	}{
		{"update t set n = 1 where id = 1", "update t set n = 1 where id = 2", false},
		{"update k set kind = 5 where name = 'a'", "update k set kind = 5 where name = 'ab'", false},
		{"select from k where name = 'a'", "delete from k where name = 'ab'", false},
		{"insert into k values ('x', 7, null, '{1}')", "insert into k values ('xy', 7, null, '{1}')", false},
		{"insert into child values (5, 1)", "insert into child values (6, 1)", false},
		{"insert into heap values (1)", "insert into heap values (1)", false},
		{"select from t", "begin; update t set n = 1", false},
		{"begin; select from t for share", "begin; select from t for key share", false},
		{"select pg_advisory_lock(1)", "select pg_advisory_lock(0, 1)", false},
		{"select pg_advisory_lock_shared(1)", "select pg_advisory_xact_lock_shared(1)", false},
		{"create temp table x(id serial primary key)", "create temp table x as select 1", false},
		{"listen a", "notify ab", false},
		{"update t set n = 1 where id = 1; select from k", "update t set n = 1 where id = 1", false},
		{"insert into t select generate_series(10, 2000)", "update k set kind = 0", false},

		{"select from t where id = 9", "insert into t values (9)", true},
		{"select from k where kind = 1", "update k set tags = null where name = 'a'", true},
		{"select from k where kind = 7", "update k set kind = 7 where name = 'a'", true},
		{"select from k where tags @> '{7}'", "insert into k values ('x', 0, 0, '{7}')", true},
		{"insert into late values (1, 9)", "insert into t values (9)", true},
		{"begin; insert into child values (5, 2)", "begin; delete from t where id = 2", true},
		{"begin; insert into k values ('x', 0, 7)", "begin; insert into k values ('y', 0, 7) on conflict do nothing", true},
		{"begin; update t set n = 1 where id = 1; rollback", "select from t for update skip locked", true},
		{"begin; declare c cursor for select * from t", "delete from t where id = 2", true},
		{"select pg_advisory_lock(1); select pg_advisory_unlock_all()", "select pg_try_advisory_lock_shared(1)", true},
		{"begin; select pg_advisory_xact_lock(1); commit", "select pg_try_advisory_lock(1)", true},
		{"begin; select from t; commit", "begin; lock t nowait", true},
		{"select from extra", "create table extra()", true},
		{"select from pg_locks", "select from t", true},
		{"select from pg_stat_activity", "select from t", true},
		{"listen a", "notify a", true},
		{"listen a; unlisten *", "select pg_notify('a', '')", true},
		{"begin isolation level serializable; select from t where id = 1; delete from k; commit", "update t set n = 1 where id = 1", true},
		{"insert into t select generate_series(10, 2000)", "select from t where id = 1999", true},
	}
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, accessedTables)
		r := trace(sim)
		last := func(script string) (accesses []hook.Access) {
			simbed.Exec(t, conn, accessedRows)
			conn := simbed.Connect(t, sim, 1)
			for sql := range strings.SplitSeq(script, "; ") {
				_, accesses = r.run(t, conn, sql)
			}
			require.NotEmpty(t, accesses, script)
			require.Less(t, len(accesses), 100, script)
			simbed.Exec(t, conn, "rollback")
			simbed.Exec(t, conn, "discard all")
			return accesses
		}
		for _, c := range cases {
			require.Equal(t, c.want, conflict(last(c.a), last(c.b)), "%s\n%s", c.a, c.b)
		}
	})
}

var (
	swapSeed   = flag.Uint64("swap.seed", 1, "the seed of TestStatementsWithoutConflictCommute")
	swapTrials = flag.Int("swap.trials", 250, "how many pairs TestStatementsWithoutConflictCommute tries")
)

// randomStatement replaces each ? by a number from 1 to 3.
func randomStatement(random *rand.Rand) string {
	all := []string{
		"commit", "commit", "commit", "commit", "rollback", "rollback", "savepoint s", "rollback to s",
		"select n from t where id = ?", "select sum(n) from t where id >= ?", "select n_of(?)", "select sum(n) from heap",
		"select id from t where id = ? for update nowait", "select id from t order by id limit 1 for update skip locked",
		"select id from t where id = ? for share", "select id from t where id = ? for key share",
		"select count(*) from child c join t on t.id = c.t where c.id = ?", "select count(*) from child where t = ?",
		"select count(*) from k where kind = ?", "select name from k where u = ?", "select count(*) from k where tags @> '{?}'",
		"update t set n = n * 2 + ? where id = ?", "update t set id = ? where id = ?", "delete from t where id = ?",
		"insert into t values (?, ?)", "insert into t values (?, ?) on conflict (id) do update set n = t.n * 3 + 1",
		"merge into t using (values (?)) v(i) on id = i when matched then delete when not matched then insert values (i, 5)",
		"insert into child values (?, ?)", "delete from child where id = ?", "insert into late values (?, ?)",
		"insert into k values ('n?', ?, ?, '{?}') on conflict do nothing", "update k set kind = ?, tags = '{?}' where u = ?",
		"update k set u = ? where kind = ?", "insert into heap values (?)", "insert into booked values ('[?,4)')",
		"select pg_try_advisory_lock(?)", "select pg_try_advisory_xact_lock_shared(?)", "select pg_advisory_unlock(?)",
		"declare c cursor for select sum(n) from t", "fetch c", "select 1 / 0",
		"lock t in share mode", "truncate heap", "create table extra()", "select from extra",
	}
	sql := all[random.IntN(len(all))]
	for strings.Contains(sql, "?") {
		sql = strings.Replace(sql, "?", fmt.Sprint(1+random.IntN(3)), 1)
	}
	return sql
}

type scripted struct {
	session int
	sql     string
}

// randomScript returns statements of two sessions, and where a pair of them may be swapped.
func randomScript(random *rand.Rand) (script []scripted, at int) {
	for session := range 2 {
		if level := []string{"", "read committed", "read committed", "repeatable read", "serializable"}[random.IntN(5)]; level != "" {
			script = append(script, scripted{session, "begin isolation level " + level}, scripted{session, "select 1"})
		}
	}
	at = len(script) + 2*random.IntN(3)
	for len(script) < at+4 {
		script = append(script, scripted{0, randomStatement(random)}, scripted{1, randomStatement(random)})
	}
	return append(script, scripted{0, "commit"}, scripted{1, "commit"}), at
}

// A wait for a lock shows as 55P03, since no other statement runs meanwhile.
func TestStatementsWithoutConflictCommute(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Logf("replay: go test ./simnode -run TestStatementsWithoutConflictCommute -swap.seed %d -swap.trials %d", *swapSeed, *swapTrials)
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conns := []*pgx.Conn{simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)}
		simbed.Exec(t, conns[0], accessedTables)
		r, random, swapped := trace(sim), rand.New(rand.NewPCG(*swapSeed, 0)), 0
		play := func(sessions []*pgx.Conn, script []scripted) (results [2][]string, accesses [][]hook.Access, rows []string) {
			for _, conn := range conns {
				simbed.Exec(t, conn, "select pg_advisory_unlock_all(); set lock_timeout = 1")
			}
			simbed.Exec(t, conns[0], accessedRows)
			for _, s := range script {
				result, used := r.run(t, sessions[s.session], s.sql)
				results[s.session], accesses = append(results[s.session], result), append(accesses, used)
			}
			return results, accesses, dumpedRows(t, sim)
		}
		for trial := range *swapTrials {
			sessions := []*pgx.Conn{conns[0], conns[1+trial%2]}
			script, at := randomScript(random)
			results, accesses, rows := play(sessions, script)
			if conflict(accesses[at], accesses[at+1]) {
				continue
			}
			swapped++
			script[at], script[at+1] = script[at+1], script[at]
			otherResults, _, otherRows := play(sessions, script)
			require.Equal(t, results, otherResults, "trial %d: swapped at %d: %v", trial, at, script)
			require.Equal(t, rows, otherRows, "trial %d: swapped at %d: %v", trial, at, script)
		}
		require.Greater(t, swapped, *swapTrials/2)
	})
}
