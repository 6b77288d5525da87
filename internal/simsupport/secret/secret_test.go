package secret_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
)

func TestNames(t *testing.T) {
	for _, c := range []struct {
		names           string
		name, parameter bool
	}{
		{"password User.passwordHash PGPASSWORD X-Api-Key apiKey refreshToken card[number] db_pass md5hash Authorization", true, true},
		{"key STRIPE_KEY session_id X-Auth signature card", false, true},
		{"Idempotency-Key idempotencyKey hashtag passenger author keyword amount", false, false},
	} {
		for name := range strings.FieldsSeq(c.names) {
			require.Equal(t, c.name, secret.IsName(name), name)
			require.Equal(t, c.parameter, secret.IsParameter(name), name)
		}
	}
}

func TestHideFormats(t *testing.T) {
	require.Equal(t, "x://u:(hidden)@h Bearer (hidden) (hidden) (hidden) task-12345678",
		secret.HideFormats("x://u:p@h Bearer abcdefgh sk_live_abcdefgh $2b$10$abc task-12345678"))
}

func TestInArgument(t *testing.T) {
	// Angle brackets mark the secrets.
	for _, c := range [][2]string{
		{"-u", "bob:<a>"},
		{"--password", "<a b>"},
		{"--password", "<1234>"},
		{"--pwd", "<1234>"},
		{"--private-key", "<-----BEGIN KEY-----\nabc\n>"},
		{"--token", "-"},
		{"-H", "Authorization: Basic <a>"},
		{"-H", "X-Api-Key: <a>"},
		{"-H", "Idempotency-Key: a"},
		{"-H", "Authorization: Bearer $TOKEN"},
		{"-d", "key=a&token=<a>&card=visa"},
		{"-d", `{"name": "a", "password": "<a b>"}`},
		{"--no-password", "a.sql"},
		{"--max-tokens", "5"},
		{"--password", "--verbose"},
		{"", "--data=token=<a>"},
		{"", "--verbose --token <a>"},
		{"", "where password='a'"},
		{"-c", `A_KEY='<a b>' IDEMPOTENCY_KEY=a AUTH_URL=a B_TOKEN="$T" x --user bob:<a> -H Cookie:<a> -H "Accept: a" -d "{\"token\":\"<a>\"}" $URL`},
		{"-c", "x -u redis://h:1 postgres://u:<a>@h postgres://u:$P@h <sk_live_abcdefgh>"},
	} {
		arg := strings.NewReplacer("<", "", ">", "").Replace(c[1])
		marked, from := "", 0
		for _, s := range secret.InArgument(c[0], arg, nil) {
			marked, from = marked+arg[from:s.From]+"<"+arg[s.From:s.To]+">", s.To
		}
		require.Equal(t, c[1], marked+arg[from:])
	}
}
