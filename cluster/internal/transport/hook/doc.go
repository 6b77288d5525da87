// Package hook calls the application's functions that take part in opening a connection:
// BeforeConnect, for example to set a fresh password, AfterConnect, and DialFunc.
//
// It turns their panics into errors, retries a login after a refused credential, and backs
// off if the server limits the login rate. It keeps no connection. Open hook.go first.
// change.go says which changes by BeforeConnect count, and before.go what happens if it hangs.
// configfields_test.go in internal/testonly/suites/scenarios lists the effect of each field.
package hook
