package grammar

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestDetachedPanicIsTheCallers(t *testing.T) {
	require.PanicsWithValue(t, "defect", func() {
		_, _ = Detach(t.Context(), new(Background), func() (int, error) { panic("defect") })
	})
}
