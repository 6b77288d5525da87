// Package instances holds only tests: several instances of one program must write to the same node of a
// real cluster. On a mesh the instances raise one counter, and the tests count lost updates. On
// multimaster they insert children while others delete the parents, and the tests count orphans. Each
// test also counts the writes that reach another node than the one writer.
//
// A service has four instances in the test's process, each with a DB of its own. A fleet has three
// processes, for the tests and benchmarks of a mesh's election, whose names have the word Mesh.
//
// The meshes are pglogical and, with PostgreSQL 16 or newer, PostgreSQL's own subscriptions.
// multimaster needs ANYWRITER_MULTIMASTER_BIN. The tests run at the depths full and long, and log
// their figures. Open service_test.go first, or election_test.go for the election.
package instances
