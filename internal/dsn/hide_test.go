package dsn

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHidePassword(t *testing.T) {
	const url = "postgres://u:se%40cret@h/d"
	require.Equal(t, "no postgres://u:xxxxx@h/d", HidePassword(url, "no "+url))
	require.Equal(t, "+ login xxxxx", HidePassword("postgres://u:long%2Fsecret@h/d", "+ login long/secret"))
}

func TestAShortPasswordIsHiddenAsAWholeWord(t *testing.T) {
	for _, test := range []struct{ login, text, want string }{
		{"u:at", "at at,at (at) 'at'. that atom at_1 atö", "xxxxx xxxxx,xxxxx (xxxxx) 'xxxxx'. that atom at_1 atö"},
		{"u:at", "PGPASSWORD=at\n", "PGPASSWORD=xxxxx\n"},
		{"u:a%2Fb", "a/b a%2Fb a/bc", "xxxxx xxxxx a/bc"},
		{"u:%21a%21", "x!a!x", "xxxxxxx"},
		{"u:aa", "aaa aa", "aaa xxxxx"},
		{"app:app", "role app, password: app", "role app, password: xxxxx"},
	} {
		require.Equal(t, test.want, HidePassword("postgres://"+test.login+"@h/d", test.text), test.login)
	}
}
