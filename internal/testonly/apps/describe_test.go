package apps_test

import (
	"cmp"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	_ "github.com/lib/pq"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	"xorm.io/xorm"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// startBoth runs scripts on a new PostgreSQL and on a new simulator, and returns their URLs.
func startBoth(t testing.TB, scripts ...string) (theirs, ours string) {
	theirs = pgtest.Referee(t).AmericanEnglish(t).DSN()
	sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1, ServerVersion: 15})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sim.Close()) })
	ours = "postgres://postgres@" + sim.Node(1).Addr() + "/postgres?sslmode=disable"
	for _, url := range []string{theirs, ours} {
		db, err := sql.Open("pgx", url)
		require.NoError(t, err)
		for _, script := range scripts {
			_, err := db.ExecContext(t.Context(), script)
			require.NoError(t, err)
		}
		require.NoError(t, db.Close())
	}
	return theirs, ours
}

// describer returns what a tool says about the schema at a URL.
type describer func(t *testing.T, url string) string

// Tools describe a schema in the simulator as they do in PostgreSQL.
func TestToolsDescribeSchema(t *testing.T) {
	var scripts []string
	for _, name := range []string{"schema.sql", "application.sql"} {
		text, err := os.ReadFile(filepath.Join("../../../simnode/internal/sql/testdata/tools", name))
		require.NoError(t, err)
		scripts = append(scripts, string(text))
	}
	theirs, ours := startBoth(t, scripts...)
	python := cmp.Or(os.Getenv("PYTHON"), "python3")
	for name, describe := range map[string]describer{
		"GORM":       describeWithGORM,
		"xorm":       describeWithXorm,
		"SQLAlchemy": describeWith("alchemy.py", cmp.Or(os.Getenv("SQLALCHEMY_PYTHON"), python), "-c", "import alembic, psycopg2; from sqlalchemy import Uuid"),
		"Django":     describeWith("inspectdb.py", python, "-c", "import django, psycopg2"),
		"Rails":      describeWith("schemadump.rb", "ruby", "-e", "gem 'activerecord'; gem 'pg'"),
		"Drizzle":    describeWith("drizzle.js", "node", "-e", "for (const p of ['drizzle-kit', 'drizzle-orm', 'pg']) require.resolve(p)"),
	} {
		t.Run(name, func(t *testing.T) {
			want := describe(t, theirs)
			require.Contains(t, want, "balance", "the tool has found no columns")
			require.Equal(t, want, describe(t, ours))
		})
	}
}

// describeWith runs a script of testdata/describe. The interpreter's arguments in probe check that
// the libraries are installed.
func describeWith(script, interpreter string, probe ...string) describer {
	return func(t *testing.T, url string) string {
		longtest.SkipBelow(t, longtest.Long)
		if check := exec.CommandContext(t.Context(), interpreter, probe...); check.Run() != nil {
			pgtest.Missing(t, "this command must succeed: "+check.String())
		}
		path, err := filepath.Abs(filepath.Join("testdata", "describe", script))
		require.NoError(t, err)
		var stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), interpreter, path)
		cmd.Dir, cmd.Stderr = t.TempDir(), &stderr
		cmd.Env = append(cmd.Environ(), "DATABASE_URL="+url, "PYTHONHASHSEED=0")
		out, err := cmd.Output()
		require.NoError(t, err, stderr.String())
		return string(out)
	}
}

// findings has a line of JSON for each thing that a tool has found.
type findings []string

func (f *findings) add(t *testing.T, values ...any) {
	line, err := json.Marshal(values)
	require.NoError(t, err)
	*f = append(*f, string(line))
}

// String sorts the lines, because most of the tools' queries have no ORDER BY.
func (f *findings) String() string { return strings.Join(slices.Sorted(slices.Values(*f)), "\n") }

func describeWithGORM(t *testing.T, url string) string {
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	defer db.Close()
	g, err := gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{Logger: logger.Discard})
	require.NoError(t, err)
	m := g.Migrator()
	tables, err := m.GetTables()
	require.NoError(t, err)
	var found findings
	for _, table := range append(tables, "shop.orders", "rosters") {
		found.add(t, table, m.HasTable(table), m.HasColumn(table, "id"), m.HasIndex(table, table+"_pkey"), m.HasConstraint(table, table+"_pkey"))
		columns, err := m.ColumnTypes(table)
		require.NoError(t, err)
		for _, column := range columns {
			found.add(t, table, column)
		}
		indexes, err := m.GetIndexes(table)
		require.NoError(t, err)
		for _, index := range indexes {
			slices.Sort(index.Columns())
			found.add(t, table, index)
		}
	}
	return found.String()
}

func describeWithXorm(t *testing.T, url string) string {
	engine, err := xorm.NewEngine("pgx", url)
	require.NoError(t, err)
	defer engine.Close()
	tables, err := engine.Dialect().GetTables(engine.DB(), t.Context())
	require.NoError(t, err)
	var found findings
	for _, table := range tables {
		names, columns, err := engine.Dialect().GetColumns(engine.DB(), t.Context(), table.Name)
		found.add(t, table.Name, names, fmt.Sprint(err)) // xorm refuses a table with a type that it doesn't know
		for _, column := range columns {
			found.add(t, table.Name, column)
		}
		indexes, err := engine.Dialect().GetIndexes(engine.DB(), t.Context(), table.Name)
		require.NoError(t, err)
		found.add(t, table.Name, indexes)
	}
	return found.String()
}

// BenchmarkDescribeTables does what a service with xorm does at its start: it connects, and asks for
// the columns and indexes of each table. pgx prepares the queries once, and lib/pq for each table.
// The goal is a ratio to PostgreSQL of at most 1.5.
//
//	go test -C internal/testonly/apps -run '^$' -bench DescribeTables -benchtime 2x .
func BenchmarkDescribeTables(b *testing.B) {
	for _, tables := range []int{100, 1000} {
		b.Run(fmt.Sprint(tables), func(b *testing.B) {
			var scripts []string
			for i := range tables {
				scripts = append(scripts, fmt.Sprintf(`create table t%d (id bigserial primary key, name varchar(255) not null unique,
					owner bigint, body text, amount numeric(12, 2) default 0, active bool not null default true, rank int, created timestamptz default now());
					create index on t%[1]d (owner); comment on column t%[1]d.name is 'shown'`, i))
			}
			theirs, ours := startBoth(b, append(scripts, "analyze")...)
			for name, driver := range map[string]string{"pgx": "pgx", "pq": "postgres"} {
				b.Run(name, func(b *testing.B) { compareDescribing(b, driver, theirs, ours, tables) })
			}
		})
	}
}

func compareDescribing(b *testing.B, driver, theirs, ours string, tables int) {
	describe := func(url string) time.Duration {
		began := time.Now()
		engine, err := xorm.NewEngine(driver, url)
		require.NoError(b, err)
		defer engine.Close()
		found, err := engine.DBMetas()
		require.NoError(b, err)
		require.Len(b, found, tables)
		require.Len(b, found[0].Columns(), 8)
		return time.Since(began)
	}
	b.ReportAllocs()
	var peer, simulator time.Duration
	for b.Loop() {
		peer += describe(theirs)
		simulator += describe(ours)
	}
	b.ReportMetric(float64(simulator)/float64(b.N), "ns/op")
	b.ReportMetric(float64(peer)/float64(b.N), "postgres-ns/op")
	b.ReportMetric(float64(simulator)/float64(peer), "ratio")
}
