package topology_test

import (
	"flag"
	"testing"
)

var long = flag.Bool("long", false, "run the tests that take long")

func takesLong(t *testing.T) {
	t.Helper()
	if !*long {
		t.Skip("takes long: run it with -long")
	}
}
