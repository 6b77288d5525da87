package dml_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// What one node has written every other can apply, whatever has become of the functions that
// an index calls.
func TestIndexFunctionsOnAnotherNode(t *testing.T) {
	const divides = "create or replace function f(int) returns int language sql immutable as 'select 10 / $1'"
	for _, c := range []struct{ change, insert, code string }{
		{change: "alter function f rename to g"},
		{change: "drop function f cascade"},
		{change: divides, code: "22012"},
		{change: divides + "; alter table t rename a to c", code: "22012"},
		{change: divides + "; create or replace function f(int) returns int language sql immutable as 'select 7'; alter table t rename a to c"},
		{insert: "begin; insert into t values (1, 0); " + divides + "; commit"},
	} {
		t.Run(c.change+c.insert, func(t *testing.T) {
			e := newEngine(t).withPeer()
			s := e.client()
			s.must(t, "create function f(int) returns int language sql immutable as 'select $1 + 1'")
			s.must(t, "create table t (id int primary key, a int)")
			s.must(t, "create index on t (f(a))")
			s.must(t, "begin; insert into t values (1, 0); rollback") // only this node has looked at f
			if c.change != "" {
				s.must(t, c.change)
			}
			if c.insert == "" {
				c.insert = "insert into t values (1, 0)"
			}
			_, err := s.try(t, c.insert)
			if c.code == "" {
				require.NoError(t, err)
			}
			require.Equal(t, c.code, code(err))
			require.Equal(t, e.store.Applied(), e.peer.Applied())
			require.Equal(t, e.store.Hash(), e.peer.Hash())
		})
	}
}

// A value that functions have made, and that no client could send, stops no node: either it
// is stored or the statement fails.
func TestValuesThatNobodyCanRead(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, c := range []struct{ typ, value string }{
		{"timetz", "timetz '12:00+00' at time zone interval '20 hours'"},
		{"timetz[]", "array[timetz '12:00+00' at time zone interval '20 hours']"},
		{"jsonb", "deep(14000)"},
		{"json", "deep(14000)::json"},
		{"numeric", "numeric '1e-16000' * numeric '1e-16000'"},
		{"numeric", "numeric '1e131071' / numeric '1e-1000'"},
		{"time", "time '23:00' + interval '-100 days 30 hours'"},
		{"cidr", "set_masklen(cidr '10.1.2.0/24', 8)"},
		{"cidr", "cidr(inet '10.1.2.3/8')"},
		{"inet", "inet '255.255.255.255' + 1"},
		{"bit(3)", "b'101' << 7"},
		{"tsvector", "to_tsvector('simple', repeat('x', 3000))"},
		{"tsquery", "!!(''::tsquery)"},
		{"int4range", "int4range(null, 2147483647, '[]')"},
		{"daterange", "daterange('infinity', 'infinity', '[]')"},
		{"tsrange", "tsrange('-infinity', 'infinity', '()')"},
		{"interval", "interval '178000000 years' * 1"},
		{"money", "money '92233720368547758.07' * 1"},
		{"text", "repeat(chr(1), 3)"},
		{"xid8", "'18446744073709551615'::xid8"},
	} {
		s := newEngine(t).client()
		s.must(t, "create or replace function deep(n int) returns jsonb language plpgsql as "+
			"$$ declare j jsonb := '1'; begin for i in 1..n loop j := jsonb_build_array(j); end loop; return j; end $$")
		s.must(t, "create table v (v "+c.typ+")")
		_, err := s.try(t, "insert into v select "+c.value)
		if err != nil {
			assert.NotEmpty(t, code(err), "%s: %v", c.value, err)
		}
	}
}

// What an index keeps doesn't depend on the session that writes or reads.
func TestIndexOfTimes(t *testing.T) {
	s := newEngine(t).withPeer().client()
	s.env.Location = time.FixedZone("", 9*3600)
	s.must(t, "create table t (a int, ts timestamptz)")
	s.must(t, "create unique index on t (a) where ts > '2020-01-01 10:00'")
	s.must(t, "create unique index on t ((ts - timestamptz '2020-01-01 10:00')) where a > 5")
	s.must(t, "insert into t values (1, '2020-01-01 12:00')")
	s.env.Location = time.UTC
	_, err := s.try(t, "insert into t values (1, '2020-01-01 04:00')")
	require.Equal(t, "23505", code(err))
	s.must(t, "alter table t rename a to b")
	_, err = s.try(t, "insert into t values (1, '2020-01-01 04:00')")
	require.Equal(t, "23505", code(err))
	s.must(t, "insert into t values (1, '2020-01-01 00:30')")
}
