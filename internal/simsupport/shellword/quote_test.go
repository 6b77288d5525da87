package shellword_test

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/shellword"
)

func TestShellReadsTheWordBack(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("no sh")
	}
	for _, word := range []string{"a.b,c", "", "*.at", "(schema)", "it's", `it's "$HOME"`, "a\nb\x1b\u202e\xff", "a\n", "\n", "\na\nb\n\n"} {
		quoted := shellword.Quote(word)
		require.NotRegexp(t, "[\n\x1b\u202e]", quoted)
		out, err := exec.CommandContext(t.Context(), "sh", "-c", "printf '[%s]' "+quoted).Output()
		require.NoError(t, err)
		require.Equal(t, "["+word+"]", string(out))
	}
}
