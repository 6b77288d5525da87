package sqlstate

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIsLastingRefusal(t *testing.T) {
	for _, code := range []string{"42501", "42883", "42P01", "42703", "42601", "0A000", "3F000"} {
		require.True(t, IsLastingRefusal(code), code)
	}
	for _, code := range []string{"", "42", "00000", "08006", "08P01", "25P02", "40001", "53200", "55000", "55P03", "57014", "57P01", "58030", "P0001", "XX000"} {
		require.False(t, IsLastingRefusal(code), code)
	}
}
