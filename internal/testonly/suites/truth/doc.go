// Package truth has only tests. They write to real PostgreSQL under faults, and compare
// each outcome that the driver reports with the rows that the server has in the end. They
// use only the public API.
//
// Open truth_test.go first. scenario_test.go draws a scenario from a seed: the settings and
// the pooler of environment_test.go, and writes that combine the texts of statements_test.go,
// the application code of shapes_test.go and the faults of faults_test.go. oracle_test.go
// judges the results. callers_test.go has the programs that go on after errors, behind wrappers.
//
// Each write adds rows with unique marks. In the end no mark may exist twice, NotSent and DefinitelyAborted must
// have left none, and a nil error or Committed all of them. A hidden write must never exist twice, but may be
// reported as aborted. The faults are at messages or inside the server; there is no crash or failover of the
// server, and no TLS.
//
//	go test ./internal/testonly/suites/truth -run TestOutcomes -v -truth.seeds 64
//
// A failure prints a command with -truth.seed, which may need several replays (-count).
package truth
