// Package instances holds only tests: four instances of one program, each with a DB of its own, must
// write to the same node of a real cluster. On a mesh the instances raise one counter, and the tests
// count lost updates. On multimaster they insert children while others delete the parents, and the
// tests count orphans. Each test also counts the writes that reach another node than the one writer.
//
// The meshes are pglogical and, with PostgreSQL 16 or newer, PostgreSQL's own subscriptions.
// multimaster needs ANYWRITER_MULTIMASTER_BIN. The tests run at the depths full and long, and log
// their figures. Open service_test.go first.
package instances
