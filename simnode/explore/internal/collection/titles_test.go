package collection_test

import (
	"context"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

var titlesSchema = simtest.Files(os.DirFS("testdata"), "titles.sql")

// runScript runs statements on one connection, and returns the first error. In a statement, {v} is
// the number that the last SELECT has returned, and {c} is the copy's number. The script ends early if
// a SELECT returns no row. A prefix sets a statement's error handling: "retry " or "ignore ".
func runScript(script string) simtest.Func {
	return func(ctx context.Context, c *simtest.Copy) (any, error) {
		value := 0
		var on interface {
			Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
		} = c.Pool()
		if strings.HasPrefix(script, "begin") {
			conn, err := pgx.Connect(ctx, c.DSN())
			if err != nil {
				return nil, err
			}
			defer conn.Close(ctx)
			on = conn
		}
		for sql := range strings.SplitSeq(script, ";") {
			sql = strings.NewReplacer("{v}", strconv.Itoa(value), "{c}", strconv.Itoa(c.Number)).Replace(strings.TrimSpace(sql))
			sql, retried := strings.CutPrefix(sql, "retry ")
			sql, ignored := strings.CutPrefix(sql, "ignore ")
			var values []any
			err := retryIf(func(error) bool { return retried }, func() (err error) {
				rows, _ := on.Query(ctx, sql) // rows has the error too
				values, err = pgx.CollectRows(rows, pgx.RowTo[any])
				return err
			})
			switch {
			case err != nil && !ignored:
				return nil, err
			case len(values) > 0:
				if n, ok := values[0].(int32); ok {
					value = int(n)
				}
			case err == nil && strings.HasPrefix(sql, "select"):
				return nil, nil
			}
		}
		return nil, nil
	}
}

func TestKindOfRace(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const (
		read  = "select balance from accounts where id = 1; "
		write = "update accounts set balance = {v} + 10 where id = 1; "
		check = "select balance from accounts where id = 1 and balance >= 60; "
		both  = "select 1 from doctors where on_call having count(*) = 2; "
	)
	for _, c := range []struct {
		name, script string
		want         report.Kind
	}{
		{"equal amounts", read + "update accounts set balance = {v} + 10 where id = 1", report.LostUpdate},
		{"different amounts", read + "update accounts set balance = {v} + {c} where id = 1", report.LostUpdate},
		{"with a timestamp", read + "update accounts set balance = {v} + 10, updated = now() where id = 1", report.LostUpdate},
		{"with a ledger", "begin; " + read + write + "insert into ledger (cents) values (10); commit", report.LostUpdate},
		{"with a ledger and a check", check + "update accounts set balance = {v} - 60 where id = 1; insert into ledger (cents) values (-60)", report.LostUpdate},
		{"and each copy's own row", read + write + "update jobs set state = 'done' where id = {c}", report.LostUpdate},
		{"and an atomic credit", "begin; " + read + write + "update accounts set balance = balance - 10 where id = 2; commit", report.LostUpdate},
		{"upsert", read + "insert into accounts values (1, {v} + 10) on conflict (id) do update set balance = excluded.balance; insert into ledger (cents) values (10)", report.LostUpdate},
		{"upsert of a new row", "select coalesce(max(n), 0) from totals; insert into totals values ('a', {v} + 1) on conflict (name) do update set n = excluded.n", report.LostUpdate},
		{"delete and insert", "begin; " + read + "delete from accounts where id = 1; insert into accounts (id, balance) values (1, {v} + 10); insert into ledger (cents) values (10); commit", report.LostUpdate},
		{"delete and insert with a new ID", "begin; select n from latest; select pg_advisory_xact_lock(1); delete from latest; insert into latest (n) values ({v} + 1); commit", report.LostUpdate},
		{"no key", "select n from keyless where name = 'a'; update keyless set n = {v} + 1 where name = 'a'; update jobs set attempts = attempts + 1", report.LostUpdate},
		{"in a function", read + "select set_balance({v} + 10); insert into ledger (cents) values (10)", report.LostUpdate},
		{"in WITH", read + "with u as (update accounts set balance = {v} + 10 where id = 1 returning id) insert into ledger (cents) select 10 from u", report.LostUpdate},
		{"full row", read + `update "accounts" set "name" = 'ann', "email" = 'a@x', "balance" = {v} + 10 where "accounts"."id" = 1; update doctors set on_call = false where id = {c}`, report.LostUpdate},
		{"one job for both", "select id from jobs where state = 'new' order by id limit 1; update jobs set state = 'done' where id = {v}; update doctors set on_call = false where id = {c}", report.LostUpdate},

		{"different rows", both + "update doctors set on_call = false where id = {c}", report.WriteSkew},
		{"different rows and an atomic counter", both + "update doctors set on_call = false where id = {c}; update shifts set changes = changes + 1", report.WriteSkew},
		{"different rows and a shared timestamp", both + "update doctors set on_call = false where id = {c}; update accounts set updated = now() where id = 1", report.WriteSkew},
		{"different columns", "select 1 from shifts where doctor1 and doctor2; update shifts set doctor{c} = false", report.WriteSkew},
		{"a limit on a sum", "select 1 from accounts having sum(balance) >= 150; update accounts set balance = balance - 150 where id = {c}", report.WriteSkew},

		{"check and insert", "select 1 from ledger having count(*) = 0; insert into ledger (cents) values (10)", report.Duplicate},
		{"check, insert and count", "select 1 from ledger having count(*) = 0; insert into ledger (cents) values (10); update shifts set changes = changes + 1", report.Duplicate},
		{"check and atomic debit", check + "update accounts set balance = balance - 60 where id = 1", report.NotSerial},
		{"no read", "update accounts set name = '{c}' where id = 1; update accounts set name = '{c}' where id = 2", report.NotSerial},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			requireKind(t, c.want, copies(2, runScript(c.script))...)
		})
	}
}

// claim ends a script unless its job is in the first attempt.
const claim = "retry update jobs set attempts = attempts + 1 where id = 1 returning attempts; select 1 from jobs where {v} = 1; "

func TestKindAfterAFault(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, c := range []struct {
		name, script string
		want         report.Kind
	}{
		{"claimed twice, never inserted", claim + "insert into ledger (cents) values (10)", report.LostWrite},
		{"claimed twice, never credited", claim + credit, report.LostWrite},
		{"claimed twice, never deleted", claim + "delete from keyless", report.LostWrite},
		{
			"two jobs claimed, one never run",
			"retry update jobs set state = 'running' where id = (select min(id) from jobs where state = 'new') returning id; " +
				"update doctors set on_call = false where id = {v} and id = 1", report.LostWrite,
		},
		{"swallowed update", "ignore " + debit, report.LostWrite},
		{"swallowed update of a new row", "insert into totals values ('a', 0); ignore update totals set n = 5", report.LostWrite},
		{"swallowed delete", "ignore delete from keyless", report.LostWrite},

		{"debit", "retry " + debit + "; " + credit, report.WrittenTwice},
		{"debit, and no log", "retry " + debit + " returning balance; select 1 where {v} = 90; insert into ledger (cents) values (10)", report.WrittenTwice},
		{"insert without a key", "retry insert into keyless values ('c', 1)", report.WrittenTwice},
		{"toggle", "retry update doctors set on_call = not on_call", report.WrittenTwice},
		{"append", "retry update accounts set name = name || '!'", report.WrittenTwice},
		{"pop", "retry delete from jobs where id = (select min(id) from jobs)", report.WrittenTwice},
		{"upsert", "retry insert into totals values ('a', 1) on conflict (name) do update set n = totals.n + 1", report.WrittenTwice},

		{"wrong value", "ignore select balance from accounts where id = 1; insert into ledger (cents) values ({v})", report.WrongRows},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			requireKind(t, c.want, runScript(c.script))
		})
	}
}

func TestTitleBeginsWithTheMissingWrite(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r := simtest.Explorer{Schema: titlesSchema}.Report(t, runScript(claim+"insert into ledger (cents) values (10)"))
	require.Equal(t, "lost write after a lost COMMIT: ledger lacks 1 row, and jobs.attempts is 2 instead of 1 where id=1", r.Finding.Title)
}

func requireKind(t *testing.T, want report.Kind, fns ...simtest.Func) {
	t.Helper()
	r := simtest.Explorer{Schema: titlesSchema}.Report(t, fns...)
	require.NotNil(t, r.Finding, "%s", r)
	require.Equal(t, want, r.Finding.Kind, "%s", r)
}
