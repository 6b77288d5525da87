package explore_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
)

func TestIgnorePatterns(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const schema = `create schema queue;
		create table queue.log (day int, note text) partition by range (day);
		create table queue.p1 partition of queue.log for values from (0) to (9);
		create table users (id int primary key, seen int); insert into users values (1, 0);
		create table "a b" ("last seen" int); insert into "a b" values (0)`
	bestEffort := func(sql string) explore.Program {
		return connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
			_, _ = conn.Exec(ctx, sql)
			return "", nil
		})
	}
	logs, touches := bestEffort("insert into queue.log values (1, 'x')"), bestEffort("update users set seen = 1")
	createsOnFailure := connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
		_, err := conn.Exec(ctx, "create table made (a int)")
		if err != nil {
			_, _ = conn.Exec(ctx, "create table failures (id int primary key)")
		}
		return "", err
	})
	for _, c := range []struct {
		ignore  string
		program explore.Program
		finding bool
		err     string
	}{
		{ignore: "queue.*", program: logs},
		{ignore: "queue.log", program: logs},
		{ignore: "users.*", program: logs, finding: true},
		{ignore: "*.SEEN", program: touches},
		{ignore: "a b.last*seen", program: bestEffort(`update "a b" set "last seen" = 1`)},
		{ignore: "failures", program: createsOnFailure},
		{ignore: "users", program: createsOnFailure, finding: true},
		{ignore: "nothing", program: script("create table made (a int)"), err: `"nothing", which matches no table`},
		{ignore: "river_*", program: logs, err: "the tables are: a b, queue.log, queue.p1, users"},
		{ignore: "users.sen", program: logs, err: "the columns of users are: id, seen"},
	} {
		r, err := explore.Run(t.Context(), explore.Config{Programs: []explore.Program{c.program}, Ignore: []string{c.ignore}, Init: func(ctx context.Context, url string) error {
			_, err := script(schema)(ctx, explore.Copy{URL: url})
			return err
		}})
		if c.err != "" {
			require.ErrorContains(t, err, c.err)
			continue
		}
		require.NoError(t, err, c.ignore)
		require.Equal(t, c.finding, r.Finding != nil, "%s: %v", c.ignore, r)
	}
}
