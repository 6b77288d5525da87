package simtest_test

import (
	"os"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// These tests choose their storage and their faults themselves.
	_ = os.Unsetenv("ANYWRITER_POSTGRES")
	_ = os.Unsetenv("ANYWRITER_FAIL_FIRST_ATTEMPTS")
	_ = os.Unsetenv("ANYWRITER_SCHEMA_CACHE") // a checkout has no version, so it keeps no image by default
	goleak.VerifyTestMain(m)
}
