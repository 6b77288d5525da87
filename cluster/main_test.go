package cluster_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(drivertest.Suite{M: m}) }
