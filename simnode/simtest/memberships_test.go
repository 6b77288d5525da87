package simtest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestRoutinesChangeNoMembershipOfTheServer(t *testing.T) {
	s := startUsersServer(t)
	const promote = "create function promote() returns void language plpgsql as 'begin grant clerk to idle; end'"
	simbed.Exec(t, s.admin, `create role "on call"; grant clerk to tester`)
	conn := connectByDSN(t, simtest.New(t, nil, s.on), false)
	simbed.Exec(t, conn, "create role own; create table hires ()")
	before := s.state(t)

	// Privileges, comments and messages are no memberships, so these may commit by themselves.
	const harmless = "$$ begin -- grant access to own\n grant all on hires to own with grant option; revoke grant option for all on hires from own; raise notice 'grant credits to user'; commit; end $$"
	require.NoError(t, inTurn(t.Context(), conn.PgConn(), "do "+harmless, "create procedure permit() language plpgsql as "+harmless, "call permit()"))

	for _, c := range []struct{ definition, use string }{
		{"create function runs(s text) returns void language plpgsql as 'begin execute s; end'", "select runs(reverse('eldi ot krelc tnarg'))"},
		{promote, "select promote()"},
		{`create procedure escapes() language plpgsql as $$ begin execute E'grant\nclerk to idle'; end $$`, "call escapes()"},
		{"create function demote() returns void language sql as 'REVOKE clerk /* on leave */\nFROM tester'", "select demote()"},
		{`create procedure page() language sql as 'grant "on call", clerk to idle'`, "call page()"},
		{"create function formats(r text) returns void language plpgsql as $$ begin execute format('grant %I to idle', r); end $$", "select formats('clerk')"},
		{"create function joins(r text) returns void language plpgsql as $$ begin execute 'grant ' || r || ' to idle'; end $$", "select joins('clerk')"},
		{"create function outermost() returns void begin atomic select promote(); end", "select outermost()"},
		{`create function hire() returns trigger language plpgsql as 'begin grant clerk to idle; return null; end';
			create trigger hire after insert on hires execute function hire()`, "insert into hires default values"},
	} {
		simbed.Exec(t, conn, c.definition)
		for _, sender := range []string{"Query", "extended", "a transaction"} {
			err := senders[sender](t.Context(), conn.PgConn(), c.use)
			require.Equal(t, before, s.state(t), c.use)
			requireRefused(t, err)
		}
	}
	simbed.Fails(t, conn, "2D000", "do $$ begin grant clerk to idle; commit; end $$")
	require.Equal(t, before, s.state(t))
	simbed.Exec(t, conn, "select formats('own')")

	t.Run("a function of an earlier run", func(t *testing.T) {
		shop := naming(s.DSN(), "shop")
		simbed.Exec(t, dial(t, shop), promote)
		sim := simbed.Start(t, simnode.Config{Nodes: 1, Postgres: shop})
		simbed.Fails(t, dial(t, sim.DSN()), "42501", "select promote()")
	})
}
