// Package sql is the wing that gives statements their meaning and runs them, in three
// stages: execute imports query, and query imports function.
//
// It knows nothing of the protocol between nodes. The tests in this folder run SQL
// through a whole cluster, and most compare the answers with PostgreSQL's.
//
// In testdata, differences.sql has the known differences with their reasons, and matrix/known.txt those
// of one use of one type. matrix/unsupported.txt has the uses that fail with 0A000; any other 0A000
// fails the comparison. TestDefinitionsOfAllObjects compares the pg_get functions on all objects, and
// TestToolsDescribeSchema in internal/testonly/apps compares what ORMs make of them.
//
// The catalogs of each later version are those of the one before with a difference, such as
// base/pgdata/data/16. "bash .ci/run pg18" compares them with servers, and runs the scripts of
// testdata/sessions16 to sessions18 on both.
//
// TestVersion18RefusesMutants changes one token of each valid statement of the scripts, and demands that the
// simulator refuses what PostgreSQL 18 refuses. For other mutants, give it -mutation.seed and -mutation.rate.
//
// Where to look:
//
//   - query/plan/match.go: why a query reads the whole table. EXPLAIN shows the plan.
//   - execute/routine/block.go (guarded): how a missing feature is reported if an exception handler has caught it
//   - missing-features.md: what fails with 0A000.
package sql
