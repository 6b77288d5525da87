package stmtclass

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

// traits is the part of an Info in which the statements of other engines differ.
type traits struct {
	class                                       Class
	dirt                                        Dirt
	dml, schema, inSteps, streams, setsReadOnly bool
}

func checkTraits(t *testing.T, texts map[traits][]string) {
	t.Helper()
	for want, list := range texts {
		for _, sql := range list {
			i := Classify(sql)
			assert.Equal(t, want, traits{i.Class, i.Dirt & Always, i.DML, i.Schema, i.InSteps, i.Streams, i.SetsReadOnly}, sql)
		}
	}
}

// The rows include each statement of https://www.cockroachlabs.com/docs/v25.2/sql-statements that
// PostgreSQL lacks.
func TestStatementsOfCockroachDB(t *testing.T) {
	checkTraits(t, map[traits][]string{
		{class: Read}: {
			"show columns from t",
			"show constraints from t",
			"show create table t",
			"show create all tables",
			"show databases",
			"show default session variables for role r",
			"show enums",
			"show full table scans",
			"show index from t",
			"show locality",
			"show policies for t",
			"show partitions from table t",
			"show regions from cluster",
			"show super regions from database d",
			"show schemas",
			"show sequences",
			"show tables with comment",
			"show types",
			"show ranges from table t with details",
			"show range from table t for row (1)",
			"show zone configurations",
			"show grants on table t for r",
			"show roles",
			"show users",
			"show default privileges for role r",
			"show transactions",
			"show trace for session",
			"show all cluster settings",
			"show sessions",
			"show statements",
			"show queries",
			"show statistics for table t",
			"show jobs",
			"show backup from latest in 'external://b'",
			"show schedules",
			"show create external connection b",
			"show savepoint status",
		},
		{class: Read, dml: true}: {
			"select * from [show jobs]",
			"select * from t@i as of system time '-10s'",
		},
		{class: Write, dml: true}: {
			"upsert into t (a, b) values ($1, $2)",
			"select * from [upsert into t values (1) returning a]",
			"select * from [delete from t returning a]",
		},
		{class: Session, dirt: DirtSetting}: {
			"use other",
			"USE local",
			"set database = other",
			"set tracing = on",
		},
		{class: Transaction}: {
			"begin priority high",
			"set transaction priority low",
		},
		{class: Transaction, setsReadOnly: true}: {
			"begin as of system time '-10s'",
			"set transaction as of system time '-10s'",
		},
		{class: Write}: {
			"set cluster setting a.b = 1",
			"reset cluster setting a.b",
			"cancel session 'a'",
			"cancel query 'a'",
			"cancel job 1",
			"pause job 1",
			"resume job 1",
			"pause schedules select id from [show schedules]",
			"resume schedules select id from [show schedules]",
			"explain analyze (debug) select 1",
		},
		{class: Write, inSteps: true}: {
			"backup database d into latest in 'external://b'",
			"restore table t from latest in 'external://b'",
			"export into csv 'external://b' from select * from t",
		},
		{class: Write, schema: true, inSteps: true}: {
			"import into t (a) csv data ('external://b')",
		},
		{class: Write, schema: true}: {
			"alter partition p of table t configure zone using num_replicas = 5",
			"alter range default configure zone using num_replicas = 5",
			"alter table t split at values (1)",
			"alter database d add region r",
			"create statistics s on a from t",
			"create schedule s for backup into 'external://b' recurring '@daily'",
			"alter backup schedule 1 set into 'external://b'",
			"drop schedules select id from [show schedules]",
			"alter backup latest in 'external://b' add new_kms = 'a' with old_kms = 'b'",
			"create changefeed for table t into 'external://b'",
			"create changefeed into 'external://b' as select a from t",
			"create schedule s for changefeed t into 'external://b' recurring '@daily'",
			"alter changefeed 1 add t",
			"create external connection b as 'nodelocal://1/b'",
			"drop external connection b",
		},
		{class: Write, schema: true, streams: true}: {
			"create changefeed for table t with resolved",
			"CREATE /* a query */ CHANGEFEED AS SELECT a FROM t",
		},
		{class: Write, streams: true}: {
			"experimental changefeed for t",
		},
	})
}

// The rows include each statement of https://docs.yugabyte.com/stable/api/ysql/the-sql-language/statements/
// that PostgreSQL's SQL lacks.
func TestStatementsOfYugabyteDB(t *testing.T) {
	checkTraits(t, map[traits][]string{
		{class: Read}: {
			"show transaction isolation level",
		},
		{class: Write}: {
			"create_replication_slot s logical yboutput",
			"drop_replication_slot s",
			"start_replication slot s logical 0/0",
			"explain (analyze, dist) select 1",
			"copy t from stdin with (rows_per_transaction 100)",
		},
		{class: Write, schema: true}: {
			"create table t (a int, primary key (a hash)) split into 4 tablets",
			"create index nonconcurrently on t (a) split into 4 tablets",
			"create table t (a int, primary key (a asc)) split at values ((1), (2))",
			"create tablegroup g",
			"drop tablegroup g",
			"create profile p limit failed_login_attempts 3",
			"drop profile p",
			"alter role r profile p",
			"import foreign schema s from server f into l",
		},
	})
}

func TestOtherEnginesKeywordsAsNames(t *testing.T) {
	checkTraits(t, map[traits][]string{
		{class: Read, dml: true}: {
			"select upsert, use, changefeed from backup",
			"select 1 from use join (select 1) upsert on true",
		},
		{class: Write, dml: true, schema: true, dirt: DirtTemp}: {
			"select upsert into t from u",
			"select (1) upsert into t",
			"select a[1], (select 1), upsert into t from u",
			"with a as (select 1) select upsert into t from a",
			"(select upsert into t from u)",
		},
		{class: Write, schema: true}: {
			"create table changefeed (upsert int)",
		},
	})
}

func TestUpsertIsLikeInsert(t *testing.T) {
	for _, format := range []string{
		"%s into t (a) values (f($1)) returning a",
		"/* a */ %s /* b */ into s.t (a) select 1",
		"with a as (select 1) %s into t (a) select * from a",
		"with a as (select 1), b as (%s into t values (1) returning a) select * from b",
		"select * from [with a as (select 1) %s into t table a returning a]",
		"explain analyze with a as (select 1) %s into t table a",
		"prepare p (int) as %s into t values ($1)",
		"select 1; %s into t values (1)",
	} {
		assert.Equal(t, Classify(fmt.Sprintf(format, "INSERT")).meaning(), Classify(fmt.Sprintf(format, "UPSERT")).meaning(), format)
	}
	const upsert = "upsert into t values (1)"
	assert.Equal(t, "begins with UPSERT", Classify(upsert).Because(upsert))
}

func TestUseIsLikeSet(t *testing.T) {
	const use, set = "use other", "set database = other"
	assert.Equal(t, Classify(set).meaning(), Classify(use).meaning())
	assert.Equal(t, ChangeOf(set, nil), ChangeOf(use, nil))
	assert.True(t, OnlySets(use))
}
