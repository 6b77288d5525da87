package dedup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOlderIDsWithTheWordsOfACookie(t *testing.T) {
	recording := Recording{Hide: strings.Clone, CookieWords: []string{"subscription", "password"}}
	for _, test := range []struct {
		id, route string
		want      bool
	}{
		{"half done: POST /(hidden)", "POST /subscription", true},
		{"v2 half done: POST /(hidden)", "POST /subscription", true},
		{"v3 half done: POST /(hidden)", "POST /subscription", true},
		{"v4 half done: POST /(hidden)", "POST /subscription", true},
		{"v5 half done: POST /(hidden); damages users", "POST /subscription", true},
		{"v6 half done: POST /(hidden); damages users", "POST /subscription", false},
		// No version has hidden the word "password" in a route.
		{"v5 half done: POST /password; damages users", "POST /password", true},
		{"v5 half done: POST /password; damages users", "POST /subscription", false},
		{"v5 half done: POST /(hidden); damages users", "POST /password", false},
	} {
		b := NewBaseline([]string{test.id}, nil, recording)
		assert.Equal(t, test.want, b.Accepts(faultOf(test.route, "users")), "%s for %s", test.id, test.route)
	}
}
