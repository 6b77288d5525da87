package collection_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

var forum = simtest.Files(os.DirFS("testdata"), "forum.sql")

// handle runs statements as a handler would, and returns the last value that it has read. It fails
// if a SELECT finds no row. In a statement, {v} is that value, {c} the copy's number, and {t} the time.
func handle(statements ...string) simtest.Func {
	return func(ctx context.Context, c *simtest.Copy) (value any, err error) {
		for _, sql := range statements {
			sql = strings.NewReplacer("{v}", fmt.Sprint(value), "{c}", fmt.Sprint(c.Number), "{t}", time.Now().Format(time.RFC3339Nano)).Replace(sql)
			if strings.HasPrefix(sql, "select") {
				err = c.Pool().QueryRow(ctx, sql).Scan(&value)
			} else {
				err = exec(ctx, c.Pool(), sql)
			}
			if err != nil {
				return nil, err
			}
		}
		return value, nil
	}
}

// orNotFound makes a missing row a result instead of an error.
func orNotFound(f simtest.Func) simtest.Func {
	return func(ctx context.Context, c *simtest.Copy) (any, error) {
		result, err := f(ctx, c)
		if errors.Is(err, pgx.ErrNoRows) {
			return "not found", nil
		}
		return result, err
	}
}

const (
	findUser    = "select id from users where removed is null"
	deleteUser  = "delete from users where id = 1"
	deletePosts = "delete from posts where author = 1"
)

func TestRaceThatLeavesTheRowsOfASerialOrder(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, c := range []struct {
		name     string
		run      simtest.Func
		harmless bool
	}{
		{"reads back the other's name", handle("update users set name = 'name {c}'", "select name from users"), true},
		{"reads back the other's count", handle("update users set points = points + 1", "select points from users"), true},
		{"both delete", handle(findUser, deleteUser), true},
		{"both delete, and a refusal is a result", orNotFound(handle(findUser, deletePosts, deleteUser)), true},
		{"both mark as removed", handle(findUser, "update users set removed = '{t}'"), true},
		{"both delete and earn a reward", handle("select id from posts", deletePosts, "update users set points = points + 5"), false},
		{"both spend the same points", handle("select points from users where points >= 60", "update users set points = {v} - 60"), false},
		{"both become the editor", handle("select id from posts where editor is null", "update posts set editor = {c} where editor is null"), false},
		{"both draw the same number", handle("select points from users", "update users set points = points + 1"), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			e := within(longtest.Count(t, 24, 24, 600))
			e.Schema = forum
			r := e.Report(t, c.run, c.run)
			require.Equal(t, c.harmless, r.Finding == nil, "%s", r)
			require.Greater(t, r.Orders, 1)
		})
	}
}

// unlessFound runs a write unless a query finds a row. It takes an error of the query for "no row".
func unlessFound(query, write string) simtest.Func {
	return func(ctx context.Context, c *simtest.Copy) (any, error) {
		if _, err := handle(query)(ctx, c); err == nil {
			return "refused", nil
		}
		return handle(write)(ctx, c)
	}
}

func TestKindSaysWhatHappened(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const addTopic = "insert into topics (title) values ('tea')"
	findOrCreate := func(ctx context.Context, c *simtest.Copy) (any, error) {
		_, err := handle("select views from topics", "update topics set views = {v} + 1")(ctx, c)
		if errors.Is(err, pgx.ErrNoRows) {
			return handle("insert into topics (title, views) values ('tea', 1)")(ctx, c)
		}
		return nil, err
	}
	writeBack := func(value string) []simtest.Func {
		return []simtest.Func{
			handle("select email from users", "update users set name = 'bea', email = "+value),
			handle(findUser, "update users set email = coalesce('bea@example.com', email)"),
		}
	}
	for _, c := range []struct {
		name string
		runs []simtest.Func
		want report.Kind
	}{
		{"coalesce", writeBack("coalesce(nullif('{v}', ''), users.email)"), report.LostUpdate},
		{"case", writeBack("case when true then '{v}' else email end"), report.LostUpdate},
		{"find or create", copies(2, findOrCreate), report.Duplicate},
		{"ban", copies(1, unlessFound("select id from bans", addTopic)), report.FailedCheck},
		{"ban beside the same write", []simtest.Func{handle(addTopic), unlessFound("select id from bans", addTopic)}, report.FailedCheck},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			require.Empty(t, finds(t, simtest.Explorer{Schema: forum}, c.want, c.runs...).Hint)
		})
	}
}

func TestFindingHasTheMostOrdinaryFault(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const rename = "update users set name = 'bea'"
	ignoring := func(begin string, ignored func(error) bool) simtest.Func {
		return func(ctx context.Context, c *simtest.Copy) (any, error) {
			return nil, onConn(ctx, c, func(conn *pgx.Conn) error {
				if err := exec(ctx, conn, begin); err != nil {
					return err
				}
				if err := exec(ctx, conn, rename); err != nil && !ignored(err) {
					return err
				}
				return exec(ctx, conn, "commit")
			})
		}
	}
	for _, c := range []struct {
		name, fault  string
		run          simtest.Func
		needsCluster bool
	}{
		{"any error", "a lost connection", runScript("ignore " + rename), false},
		{"an error inside a transaction", "a statement timeout (57014)", ignoring("begin", anyError), false},
		{"only 40001", "a conflict (40001)", ignoring("begin", conflict), true},
		{"only 40001, at SERIALIZABLE", "a conflict (40001)", ignoring("begin isolation level serializable", conflict), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := finds(t, simtest.Explorer{Schema: forum}, report.LostWrite, c.run)
			require.Contains(t, f.Title, " after "+c.fault+":")
			require.Equal(t, c.needsCluster, strings.Contains(f.Text, "multi-writer"), f.Text)
		})
	}
}

func TestOneBugIsOneFinding(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	steps := handle("insert into topics (title) values ('tea')", "update users set points = points + 5", "insert into bans select max(id) + 1 from bans")
	for name, c := range map[string]struct {
		with simtest.Explorer
		runs []simtest.Func
	}{
		"steps without a transaction": {simtest.Explorer{AllOrNothing: true}, copies(1, steps)},
		"a retry of several steps": {runs: copies(1, func(ctx context.Context, c *simtest.Copy) (any, error) {
			return nil, retryIf(anyError, func() error { _, err := steps(ctx, c); return err })
		})},
		"an ignored error that loses the row or only its ID": {runs: copies(1, func(ctx context.Context, c *simtest.Copy) (any, error) {
			var id int
			_ = c.Pool().QueryRow(ctx, "insert into topics (title) values ('tea') returning id").Scan(&id)
			return id, nil
		})},
		"a race that either copy may lose": {runs: []simtest.Func{
			handle("select email from users", "update users set name = 'bea', email = '{v}'"),
			handle("select name from users", "update users set name = '{v}', email = 'bea@example.com'"),
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.with.Schema, c.with.KeepGoing, c.with.Budget.Runs = forum, true, 30
			r := c.with.Report(t, c.runs...)
			require.Len(t, r.Findings, 1, "%s", r)
		})
	}
}
