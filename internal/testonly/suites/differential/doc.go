// Package differential has only tests. They run the same work through plain pgx and
// through the driver, and check that the driver completes whatever pgx completes. They
// use only the public API, and set no key of the driver unless their subject needs one.
//
// TestDifferential does so for generated scenarios, in virtual time; open
// differential_test.go first. scenario_test.go composes a scenario from the faults in
// changes_test.go and the operations in workload_test.go, environment_test.go builds its
// fake servers and poolers, oracle_test.go runs the two pools, and round_test.go judges them.
//
// TestDifferentialLoad, in loadoracle_test.go, has no faults. It takes the programs of
// sqlprogram_test.go through the phases of load_test.go, and also compares sessions and logins.
//
// TestDifferentialCallers, in calleroracle_test.go, runs the callers of callers_test.go, which go
// on after errors, behind the wrappers of tenantwrapper_test.go.
//
// Each of the three has a counterpart with nodes that are up to 300 ms away, with and without the commit
// fence. TestDifferentialDistantFaults and TestDifferentialDistantCallers run the same scenarios.
// TestDifferentialDistantLoad, in distantloadoracle_test.go, has the steady loads of distantload_test.go,
// and compares throughput and the mean time of a call.
//
// TestDifferentialApps, in apporacle_test.go, runs applications that retry nothing on three simulated
// writers, where work can conflict. app_test.go and apptask_test.go generate an app, apprun_test.go and
// appjob_test.go record its history, and applimits_test.go says which of its events have an excuse.
//
// TestInstancesAgree, in serviceoracle_test.go, runs several instances of a program, and measures for how
// long two nodes get their writes. service_test.go generates them, with the faults of serviceincident_test.go.
// servicerun_test.go runs them on the fake servers, which fakereplication_test.go turns into writers, and
// serviceexpectation_test.go says what an instance may do about each fault. pgx has no part in this test.
// A mesh elects its writer: fakerecord_test.go has its table, servicemesh_test.go its rules, and
// servicelag_test.go fixed services whose writers lag.
//
// TestDifferentialQuiet, in quietoracle_test.go, runs programs with few sessions through faults that hit only
// new connections. quiet_test.go generates them, quietrun_test.go runs them on the fake servers, and
// fakesettings_test.go has what the settings of their login hooks do there.
//
// TestVanishingNames, in names_test.go, plays a schedule of faults with lasting host names, and again with
// names that vanish and addresses that change. It compares the driver's two runs.
//
// TestStockInVirtualTime, in stock_test.go, runs the matrix of package stock on the fake servers, without pgx.
//
// excuses_test.go has the table of what these tests excuse, and the ceilings on its use.
//
// The other tests each cover one situation, most of them on real servers.
//
// # What must hold
//
//   - TestDifferential generates poolers, proxies, moving addresses, refused logins and restarts. The driver must
//     find a server whenever pgx does.
//   - TestDifferentialLoad generates bursts, steady load and pauses, under the limits of sql.DB. The driver must
//     need about as many sessions and logins, and keep the lifetime.
//   - In TestDifferentialCallers, no statement may run without its transaction, lock, setting or tenant.
//   - With distant nodes, the driver must be about as fast as pgx on its best node.
//   - In TestDifferentialQuiet, open sessions must survive, and work must stay on its node.
//   - In TestDifferentialApps, spreading the work must change no result.
//   - In TestInstancesAgree, the instances must agree on the one writer, apart from a moment when it changes.
//   - In TestVanishingNames, the second run must complete every call that the first completes.
//
// These commands run many seeds, and one:
//
//	go test ./internal/testonly/suites/differential -run TestDifferentialQuiet -differential.seeds 1000
//	go test ./internal/testonly/suites/differential -run TestDifferentialQuiet -v -differential.seed 7
//
// A failure prints the command that replays it. Goroutine scheduling isn't seeded, so add -count 100 if a replay
// passes.
//
// # Rules for excuses
//
// An excuse accepts a result that meets a stated limit. For example, a write may fail on a connection that the
// server has just closed. Each excuse quotes its limit from a page or a comment, and a test fails if it uses an
// excuse much more often than was measured. If a new seed fails, first look for a fault of the driver. If a change
// of the generator moves the counts, measure them again with -v -differential.seeds 500.
//
// An excuse depends on typed facts that the steps and the fake servers record, not on the text of the
// log. Only TestDifferentialApps recognises two refusals and a warning by their text, because they have
// no type. An excuse covers only the operation that has met the limit, and never an error that none of
// the faults can cause. hiddenfailure_test.go plants a second failure beside an excused one, and
// expects the oracles to report it.
//
// # What the tests can't see
//
// TestFakeServerAnswersLikePostgres compares the fake servers with PostgreSQL. A new query of the
// driver must be added to fakesql_test.go. The fakes are never saturated, lose no packets, and know
// neither TLS nor commit_fence=xid.
//
//   - The scenarios of TestDifferential have no frozen servers and no replication lag.
//   - TestDifferentialQuiet has no poolers and no wrappers. Its conflicts are scripted, and its uploads
//     share no link.
//   - TestDifferentialApps has no frozen nodes, deadlines, foreign keys or second program, and doesn't
//     use pgx's interface. The simulator's reads, advisory locks and notifications hold on all nodes,
//     unlike those of a mesh or multimaster. So for those engines it checks on which node they have
//     run.
//   - The servers of TestInstancesAgree report lag but share one table, so it can't count lost updates.
//     Its multimaster nodes are always online.
package differential
