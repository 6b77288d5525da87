package driver_test

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// BenchmarkPoolerStatements compares both values of pooler_statements with pgx's stdlib behind PgBouncer.
// The clients take turns with 200 calls each, on one connection. The server's cost is the processor time of
// a client's sessions, which needs Linux. PgBouncer runs in transaction mode if it keeps prepared statements there, and else
// in session mode.
//
//	ANYWRITER_PGBOUNCER=… go test ./driver -run '^$' -bench PoolerStatements -benchtime 50x -count 3
func BenchmarkPoolerStatements(b *testing.B) {
	const callsPerTurn, rows = 200, 10000
	server := pgtest.Start(b, pgtest.Options{})
	for i := range 5 {
		drivertest.Control(b, server, fmt.Sprintf("create table t%d as select g as id, g as next from generate_series(1, %d) g", i, rows))
		drivertest.Control(b, server, fmt.Sprintf("alter table t%d add primary key (id)", i))
	}
	drivertest.Control(b, server, "vacuum analyze")
	roles := []string{"pgx", "unnamed", "named"} // each has server sessions of its own
	settings := map[string]string{"pool_mode": "session"}
	if pgtest.BouncerTracksStatements(b) {
		settings = map[string]string{"pool_mode": "transaction", "max_prepared_statements": "200"}
	}
	bouncer := server.Bouncer(b, pgtest.BouncerOptions{Settings: settings, Users: roles})
	dbs := map[string]*sql.DB{}
	for _, role := range roles {
		drivertest.Control(b, server, "create role "+role+" login superuser")
		name, dsn := "pgx", strings.Replace(bouncer.DSN(), "postgres@", role+"@", 1)
		if role != "pgx" {
			name, dsn = "anywriter", dsn+"&pooler_statements="+role
		}
		db, err := sql.Open(name, dsn)
		require.NoError(b, err)
		b.Cleanup(func() { require.NoError(b, db.Close()) })
		dbs[role] = db
	}
	for _, c := range []struct{ name, sql string }{
		{"point read", "select next from t0 where id = $1"},
		{"join", "select t4.next from t0 join t1 on t1.id = t0.next join t2 on t2.id = t1.next " +
			"join t3 on t3.id = t2.next join t4 on t4.id = t3.next where t0.id = $1"},
	} {
		b.Run(c.name, func(b *testing.B) {
			elapsed, onServer := map[string]time.Duration{}, map[string]time.Duration{}
			turn := func(role string) {
				require.NoError(b, dbs[role].QueryRow(c.sql, 1).Scan(new(int)))
				sessions := "usename = '" + role + "'"
				before, began := sessionTimes(b, server, sessions), time.Now()
				for i := range callsPerTurn {
					require.NoError(b, dbs[role].QueryRow(c.sql, 1+i*rows/callsPerTurn).Scan(new(int)))
				}
				elapsed[role] += time.Since(began)
				onServer[role] += timeSince(b, server, sessions, before)
			}
			for b.Loop() {
				for _, role := range roles {
					turn(role)
				}
			}
			for _, role := range roles {
				b.ReportMetric(float64(onServer[role].Microseconds())/float64(b.N*callsPerTurn), role+"-server-µs/call")
				if role != "pgx" {
					b.ReportMetric(float64(onServer[role])/float64(onServer["pgx"]), role+"-server/pgx")
					b.ReportMetric(float64(elapsed["pgx"])/float64(elapsed[role]), role+"-rate/pgx")
				}
			}
		})
	}
}
