package simnode_test

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

type namedQuery struct{ name, sql string }

// BenchmarkTimeZones converts 100,000 rows with each way to name a zone.
// The simulator's time is processor time, and PostgreSQL's is elapsed time.
//
//	go test ./simnode -run '^$' -bench 'TimeZones|JoinOfTypes' -benchtime 10x
func BenchmarkTimeZones(b *testing.B) {
	const setup = `create table event as
		select timestamptz '2024-01-01 00:00Z' + i * interval '5 min' as at from generate_series(1, 100000) i`
	count := func(expression string) string { return fmt.Sprintf("select count(%s) from event", expression) }
	besidePostgreSQL(b, setup, []namedQuery{
		{"utc", count("at at time zone 'UTC'")},
		{"name", count("at at time zone 'Europe/Berlin'")},
		{"lower-case", count("at at time zone 'europe/berlin'")},
		{"abbreviation", count("at at time zone 'MSK'")},
		{"posix", count("at at time zone 'UTC+3'")},
		{"date_trunc", count("date_trunc('day', at, 'Europe/Berlin')")},
		{"literal-utc", count("(at::date || ' 12:00 UTC')::timestamptz")},
		{"literal", count("(at::date || ' 12:00 Europe/Berlin')::timestamptz")},
		{"setting-utc", count("set_config('TimeZone', 'UTC', true)")},
		{"setting", count("set_config('TimeZone', 'Europe/Berlin', true)")},
	})
}

// BenchmarkJoinOfTypes joins 20,000 rows with 365 on columns of equal and of different types.
func BenchmarkJoinOfTypes(b *testing.B) {
	const setup = `create table day as select i, date '2024-01-01' + i as d from generate_series(0, 364) i;
		create table sale as select i % 365 as i, date '2024-01-01' + i % 365 as d from generate_series(1, 20000) i;
		create table days as select d, d::timestamp as ts, d::timestamptz as tz, i, i::numeric as n, i::float8 as f, i::real as r from day;
		create table sales as select d, d::timestamp as ts, d::timestamptz as tz, i, i::numeric as n, i::float8 as f, i::real as r from sale;
		analyze`
	join := func(left, right string) namedQuery {
		return namedQuery{left + "=" + right, fmt.Sprintf("select count(*) from sales s join days d on s.%s = d.%s", left, right)}
	}
	besidePostgreSQL(b, setup, []namedQuery{
		join("d", "d"), join("d", "tz"), join("tz", "d"), join("d", "ts"), join("ts", "tz"),
		join("i", "n"), join("i", "f"), join("r", "f"),
		{"in", "select count(*) from sales where d in (select tz from days)"},
		{"not-in", "select count(*) from sales where d not in (select tz from days)"},
		{"any", "select count(*) from sales where d = any (array(select tz from days))"},
		{"exists", "select count(*) from sales s where exists (select from days d where s.d = d.tz)"},
		{"exists-equal", "select count(*) from sales s where exists (select from days d where s.d = d.d)"},
		{"series", `select count(s.d) from generate_series(timestamptz '2024-01-01', '2024-12-30', '1 day') g left join sales s on s.d = g`},
	})
}

// besidePostgreSQL runs each query on the simulator and on PostgreSQL. The processor time that it
// reports is that of this process, so it includes the simulator but not PostgreSQL.
func besidePostgreSQL(b *testing.B, setup string, queries []namedQuery) {
	sim, err := simnode.Start(b.Context(), simnode.Config{})
	require.NoError(b, err)
	defer func() { require.NoError(b, sim.Close()) }()
	servers := []struct{ name, dsn string }{{"simnode", toNode(sim, 1)}, {"postgresql", pgtest.Start(b, pgtest.Options{}).DSN()}}
	for _, server := range servers {
		conn, err := pgx.Connect(b.Context(), server.dsn)
		require.NoError(b, err)
		_, err = conn.Exec(b.Context(), setup)
		require.NoError(b, err)
		for _, query := range queries {
			b.Run(query.name+"/"+server.name, func(b *testing.B) {
				_, err := conn.Exec(b.Context(), query.sql) // the first read of a table decodes its rows
				require.NoError(b, err)
				b.ReportAllocs()
				began := longtest.CPUTime()
				for b.Loop() {
					_, err := conn.Exec(b.Context(), query.sql)
					require.NoError(b, err)
				}
				b.ReportMetric((longtest.CPUTime()-began).Seconds()*1e3/float64(b.N), "ms-cpu/op")
			})
		}
		require.NoError(b, conn.Close(b.Context()))
	}
}
