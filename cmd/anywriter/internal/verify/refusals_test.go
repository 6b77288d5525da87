package verify

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// results returns the first letter of each promise's result.
func results(r Report) (letters string) {
	for _, p := range r.Promises {
		letters += string(p.Result[:1])
	}
	return letters
}

// refusing runs verify on two nodes without a profile, which fail all statements that match a pattern.
func refusing(t *testing.T, keys, pattern, code string, times int) (r Report) {
	onSimulator(t, simnode.Config{Nodes: 2}, "&engine=synchronous"+keys, func(t *testing.T, s *simulated) {
		s.config.Duration = 2 * time.Second
		_, err := s.Fail(simnode.Statements(pattern), code, times)
		require.NoError(t, err)
		r = s.run(nil)
		s.RequireFired(t)
		require.Empty(t, s.schemas())
	})
	return r
}

func TestRefusedCheckIsSkipped(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const table, auto = "&commit_fence=table", "&commit_fence=auto"
	for name, c := range map[string]struct{ keys, pattern, code, results string }{
		"foreign key":                 {table, "create table % references %", "42601", "hhhhhhhsh"},
		"foreign key, internal error": {"", "create table % references %", "XX000", "hhhhhhssh"},
		"parent's delete":             {"", "delete from %.markers %", "0A000", "hhhhhhssh"},
		"plain update":                {"", "update %.markers %", "0A000", "hhhhhhshs"},
		"fence table":                 {table, "create table %fence%", "0A000", "hhhhhhshh"},
		"fence table with auto":       {auto, "create table %fence%", "42601", "hhhhhhshh"},
		"fence's row":                 {table, "insert into %fence%", "0A000", "hhhhhhshh"},
		"fence's abort marker":        {table, "insert into %fence% on conflict %", "42601", "hhhhhhshh"},
		"bank's table":                {table, "create table %bank\\_ledger %", "42704", "hhhshhhhh"},
		"bank's isolation level":      {"", "begin%repeatable read%", "0A000", "hhhshhshh"},
		"bank's comparison":           {"", "select % union all %", "0A000", "hhhshhshh"},
		"serial column":               {"", "create table % bigserial %", "0A000", "hhhhhhshh"},
		"generate_series":             {"", "insert % generate_series%", "42883", "hhhshhshh"},
	} {
		t.Run(name, func(t *testing.T) {
			r := refusing(t, c.keys, c.pattern, c.code, 0)
			require.Equal(t, Held, r.Result, "%v", r)
			require.Equal(t, c.results, results(r), "%v", r)
			require.Contains(t, r.String(), "SQLSTATE "+c.code)
		})
	}
}

// A server's trouble says nothing about what it supports, and a run without a workload proves nothing.
func TestFailureThatIsNoReasonToSkip(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct{ pattern, code string }{
		"full disk":       {"create table % references %", "53100"},
		"timeout":         {"create table %bank\\_ledger %", "57014"},
		"missing schema":  {"create table % references %", "3F000"},
		"markers":         {"create table %.markers (id int primary key, %", "0A000"},
		"every workload":  {"create table % not null)", "0A000"},
		"failing updates": {"update %.counter %", "XX000"},
	} {
		t.Run(name, func(t *testing.T) {
			r := refusing(t, "", c.pattern, c.code, 0)
			require.Equal(t, Unjudged, r.Result, "%v", r)
			require.Contains(t, r.String(), c.code)
		})
	}
}

func TestPassingInternalErrorSkipsNothing(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	r := refusing(t, "", "create table % references %", "XX000", 1)
	require.Equal(t, Held, r.Result, "%v", r)
	require.Equal(t, Held, promise(r, foreignKey).Result, "%v", r)
}

// refuseTables makes PostgreSQL refuse two tables of a run, as OpenTenBase does.
const refuseTables = `create function public.refuse() returns event_trigger language plpgsql as $$ begin
	if current_query() ~ 'references' then raise 'no such keys here' using errcode = '42601'; end if;
	if current_query() ~ 'uuid' then raise 'no such types here' using errcode = '0A000'; end if;
end $$;
create event trigger refuse on ddl_command_start when tag in ('CREATE TABLE') execute function public.refuse()`

func TestRefusalsOfARealServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	execAll(t, server, refuseTables)
	r := runOn(t, server.DSN()+"&engine=synchronous&commit_fence=table", generous, nil)
	require.Equal(t, Held, r.Result, "%v", r)
	require.Contains(t, promise(r, foreignKey).Detail, "no such keys here")
	require.Contains(t, promise(r, fenceDecides).Detail, "no such types here")
	require.Contains(t, strings.Join(r.Notes, " "), "commit_fence=table can't be used")

	// Without its table, commit_fence=auto still has the transactions' IDs.
	r = runOn(t, server.DSN()+"&commit_fence=auto", generous, nil)
	require.Equal(t, Held, r.Result, "%v", r)
	require.Equal(t, Held, promise(r, fenceDecides).Result, "%v", r)
	require.Contains(t, r.String(), "no such types here")

	execAll(t, server, "alter function txid_status rename to absent")
	r = runOn(t, server.DSN()+"&commit_fence=xid", generous, nil)
	require.Equal(t, Held, r.Result, "%v", r)
	require.Equal(t, Skipped, promise(r, fenceDecides).Result, "%v", r)
	require.Contains(t, promise(r, fenceDecides).Detail, "txid_status")
	requireNoSchema(t, server)
}
