package secret_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
)

func TestKnownSecretsInAnArgument(t *testing.T) {
	known := secret.Known{}
	known.Add("userPassword", "admin", "test", "password", "$ecret-1", "1234")
	known.Add("token", "abcdefgh", "efghijkl", "3600")
	// Angle brackets mark the secrets.
	for _, want := range []string{
		"<admin>", "./admin.sh --admin /admin/ administrator", "login ann <admin> && curl -u ann:<admin>", "it is <admin>.",
		"test", "npm test", "<password>", "reset password", "<$ecret-1>", "<1234>", "3600", "x<abcdefgh>y", "<abcdefghijkl>",
	} {
		arg := strings.NewReplacer("<", "", ">", "").Replace(want)
		marked, from := "", 0
		for _, s := range secret.InArgument("", arg, known) {
			marked, from = marked+arg[from:s.From]+"<"+arg[s.From:s.To]+">", s.To
		}
		require.Equal(t, want, marked+arg[from:])
	}
}
