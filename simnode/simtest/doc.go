// Package simtest gives each test a database of its own, on a simulated cluster of three nodes.
// Describe the schema once, and call [New] in each test:
//
//	var migrations = simtest.Files(os.DirFS("testdata/migrations"))
//
//	func TestOrder(t *testing.T) {
//		t.Parallel()
//		db := simtest.New(t, migrations, simtest.ServerVersion(18)).SQL()
//		...
//	}
//
// [DB.SQL] is for database/sql, [DB.Pool] for pgx, [DB.ClusterPool] for anywriter's own pgxpool,
// and [DB.DSN] for any other client. [Files] builds a schema from SQL files, and [Migrate] builds one
// with a migration tool. [Explore] runs a function with faults at its statements, and reports what
// goes wrong.
//
// The schema is built once for the process, and [Files] keeps it for other processes. Each test begins
// with a copy whose cost doesn't depend on the number of rows. Inside [testing/synctest] the cluster runs in virtual time. The
// cluster stops with the test, and a failed test logs its last statements and faults.
//
// With [OnPostgres] or the environment variable ANYWRITER_POSTGRES, the same tests run on a real
// PostgreSQL server, each in its own copy of a template database.
//
// See the [manual].
//
// [manual]: https://github.com/anywriter/anywriter/blob/main/docs/guides/test-databases.md
package simtest

// Where to look:
//
//   - imagecache.go: which images are kept for other processes, and under which key
//   - postgres.go: how tests get databases on a real server, and when they are dropped
