package doctor

import (
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestNamesThatDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := diagnose(t, failing(syscall.ECONNREFUSED), "postgres://u@n1/a;postgres://u@n2/b?search_path=app&sslmode=verify-full")
		require.Regexp(t, `warning .* nodes n1:5432 and n2:5432 have different databases`, text)
		require.Regexp(t, `warning .* sets search_path, sslmode for n2:5432, but not for n1:5432`, text)
	})
}
