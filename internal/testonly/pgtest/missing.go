package pgtest

import (
	"os"
	"testing"
)

// Missing ends a test that needs something that CI installs with the servers: a program, an
// extension or a locale. It skips the test, or fails it if ANYWRITER_PG_REQUIRE is set.
func Missing(t testing.TB, reason any) {
	t.Helper()
	if os.Getenv(RequireEnv) != "" {
		t.Fatalf("%v (%s is set)", reason, RequireEnv)
	}
	t.Skip(reason)
}
