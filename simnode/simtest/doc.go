// Package simtest gives each test a database of its own, on a simulated cluster of three nodes:
//
//	var schema = simtest.Files(os.DirFS("migrations"))
//
//	func TestOrder(t *testing.T) {
//		t.Parallel()
//		db := simtest.New(t, schema)
//		orders := NewOrders(db.SQL()) // or db.Pool(), or db.DSN() for any driver
//		…
//	}
//
// The schema is built once for the process, and each test begins with a copy whose cost doesn't
// depend on the number of rows. Inside testing/synctest the cluster runs in virtual time. Everything
// ends with the test, and a test that fails logs its last statements and faults. docs/simtest.md
// is the manual.
package simtest
