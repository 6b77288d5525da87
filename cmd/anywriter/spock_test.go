package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// spockStandInSQL makes a server look like Spock 5.0.15 with pgEdge's settings, which no package provides. As there, a
// new table joins the default replication set unless spock.enable_ddl_replication is off.
const spockStandInSQL = `create schema spock;
create unlogged table spock.tables (relid oid, nspname name, relname name, set_name name);
create function spock.repset_remove_table(name, regclass) returns void language sql as 'delete from spock.tables where set_name = $1 and relid = $2';
create function spock.add_table() returns event_trigger language plpgsql as $$ begin
	insert into spock.tables select c.oid, c.relnamespace::regnamespace::name, c.relname, 'default'
	from pg_event_trigger_ddl_commands() d join pg_class c on c.oid = d.objid
	where c.relkind = 'r' and current_setting('spock.enable_ddl_replication')::bool;
end $$;
create event trigger add_table on ddl_command_end when tag in ('CREATE TABLE') execute function spock.add_table();
insert into pg_extension (oid, extname, extowner, extnamespace, extrelocatable, extversion) values (4000000000, 'spock', 10, 'spock'::regnamespace, false, '5.0.15');
alter database postgres set spock.enable_ddl_replication = on;
alter database postgres set spock.exception_behaviour = transdiscard`

const (
	inSpockSetsSQL = "select count(*) " + meshrecord.FromSpockSetsSQL
	subDisableSQL  = "alter database postgres set spock.exception_behaviour = sub_disable"
)

func startSpockStandIns(t *testing.T) (servers []*pgtest.Server, dsn string) {
	servers = startPublishers(t, 2)
	subscribeAll(t, servers)
	for _, s := range servers {
		runScript(t, s, spockStandInSQL)
	}
	return servers, drivertest.Listed(servers, "engine=mesh")
}

func TestSpockThatDiscardsTransactions(t *testing.T) {
	servers, dsn := startSpockStandIns(t)
	runScript(t, servers[0], subDisableSQL)
	expectOf(t, statusAndDoctor, dsn, exitFailed, "(?s)"+servers[1].Addr()+".*Spock discards a transaction.*spock.exception_behaviour = sub_disable")
	code, _, stderr := command(t, "mesh", "install", dsn)
	require.Equal(t, exitFailed, code)
	assert.Regexp(t, "nothing was changed: "+servers[1].Addr()+".*sub_disable", stderr)

	runScript(t, servers[1], subDisableSQL)
	code, _, stderr = command(t, "mesh", "install", dsn)
	require.Equal(t, exitOK, code, stderr)
	for _, s := range servers {
		assert.Equal(t, "0", drivertest.Control(t, s, inSpockSetsSQL))
	}
	expectOf(t, statusAndDoctor, dsn, exitOK, "")

	runScript(t, servers[0], "alter database postgres set spock.readonly = 'user'")
	expectOf(t, statusAndDoctor, dsn, exitFailed, "(?s)takes no writes: spock.readonly is on.*Reset that setting")
	code, _, stderr = command(t, "mesh", "install", dsn)
	require.Equal(t, exitFailed, code)
	assert.Contains(t, stderr, "spock.readonly is on for "+servers[0].Addr())
}

// The table must leave its set before sub_disable makes each change of a record stop the subscriptions.
func TestEarlierTableLeavesSpocksSet(t *testing.T) {
	servers, dsn := startSpockStandIns(t)
	for _, s := range servers {
		runScript(t, s, "create schema anywriter; create table anywriter.writer (server text primary key, record text not null)")
	}
	_, stdout, _ := command(t, "doctor", "--timeout", "1m", dsn)
	assert.Regexp(t, "PROBLEM +The table anywriter.writer is in a replication set", stdout)
	code, _, stderr := command(t, "mesh", "install", dsn)
	require.Equal(t, exitFailed, code)
	assert.Regexp(t, "is in no replication set now.*sub_disable", stderr)
	for _, s := range servers {
		assert.Equal(t, "0", drivertest.Control(t, s, inSpockSetsSQL))
	}
}
