package dml_test

import (
	"cmp"
	"context"
	"runtime"
	"runtime/metrics"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// stretches measures the longest stretch between two looks at a context. Allocations stand for
// the work.
type stretches struct {
	context.Context
	sample        []metrics.Sample
	last, longest uint64
}

func (s *stretches) Err() error {
	metrics.Read(s.sample)
	now := s.sample[0].Value.Uint64()
	s.last, s.longest = now, max(s.longest, now-cmp.Or(s.last, now))
	return nil
}

func (c *client) longestStretch(t *testing.T, sql string) int {
	stmts, err := c.e.parser.Parse(sql)
	require.NoError(t, err)
	runtime.GC() // counts what was allocated so far
	s := &stretches{Context: t.Context(), sample: []metrics.Sample{{Name: "/gc/heap/allocs:objects"}}}
	defer func(before context.Context) { c.env.Ctx = before }(c.env.Ctx)
	c.env.Ctx, _ = s, s.Err()
	_, err = c.run(s, c.tx, stmts[0], nil)
	require.NoError(t, cmp.Or(err, s.Err()))
	return int(s.longest)
}

func TestCancelInFirstReadOfALoad(t *testing.T) {
	c := newEngine(t).client()
	c.must(t, "create table t (id int primary key, a int); create index on t (a); create table u (t int references t)")
	for _, sql := range []string{
		"select from t where a + 1 = 0", "select from t where id = 5000", "select from t x join t y on x.id = y.a limit 1",
		"insert into u values (5000)", "alter table t alter a set not null",
	} {
		c.must(t, "begin; insert into t select i, i from generate_series(1, 10000) i")
		assert.Less(t, c.longestStretch(t, sql), 30000, sql)
		c.must(t, "rollback")
	}
}

func TestCancelInALongList(t *testing.T) {
	const items = 10000
	c := newEngine(t).client()
	c.must(t, "create table t (a int); begin")
	defer c.must(t, "rollback")
	assert.Less(t, c.longestStretch(t, "select from t where a in (0"+strings.Repeat(", 1", items)+")"), 7*items)
}

func TestCancelInConstraintsOfALoad(t *testing.T) {
	c := newEngine(t).client()
	c.must(t, "create table t (id int primary key, a int unique); create table d (a int unique deferrable initially deferred)")
	const load = "insert into t select i, i from generate_series(1, 10000) i"
	for sql, before := range map[string]string{
		"insert into t values (5000, 0) on conflict do nothing": load,
		"insert into t values (0, 5000) on conflict do nothing": load,
		"truncate t":                    load,
		"set constraints all immediate": "insert into d select generate_series(1, 10000)",
	} {
		c.must(t, "begin; "+before)
		assert.Less(t, c.longestStretch(t, sql), 30000, sql)
		c.must(t, "rollback")
	}
}
