package explain

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

func TestHiderKnowsTheFormsOfARecordedSecret(t *testing.T) {
	passwords := []string{"sesame", "a&b c<d>e"}
	h := NewHider(&record.Run{Secrets: append([]string{"color"}, passwords...), Passwords: passwords}, []string{"createOAuth2ClientByID"})
	for text, want := range map[string]string{
		"the login with sesame has failed":           "the login with (hidden) has failed",
		"<key>color</key> has no color":              "<key>(hidden)</key> has no color",
		"a&amp;b c&lt;d&gt;e, /a%26b+c%3Cd%3Ee":      "(hidden), /(hidden)",
		`it sends "select 'sesa..." too`:             `it sends "select '(hidden)" too`,
		"POST /sesame/ createOAuth2ClientByID":       "POST /sesame/ createOAuth2ClientByID",
		"createOAuth2ClientByID x7Kq9mP2vL5nR8wT3yZ": "createOAuth2ClientByID (hidden)",
	} {
		require.Equal(t, want, h.Hide(text))
	}
}

func TestAPasswordThatIsAColumnStaysInStatements(t *testing.T) {
	const sql = "update users set admin = true, word = 'admin', note = 'say sesame now'"
	passwords := []string{"admin", "sesame"}
	run := &record.Run{Secrets: passwords, Passwords: passwords, Statements: []record.Statement{{SQL: sql}}}
	require.Equal(t, "update users set admin = true, word = '(hidden)', note = 'say (hidden) now'", Hide(sql, run))
}

func TestAShortWordIsHiddenOnlyAsAWholeValue(t *testing.T) {
	h := NewHider(&record.Run{Secrets: []string{"update"}}, nil) // as in {"key": "update"}
	for text, want := range map[string]string{
		`the outdated read before "update hosts"`: `the outdated read before "update hosts"`,
		`{"key": "update"}, key = 'update'`:       `{"key": "(hidden)"}, key = '(hidden)'`,
		`key=update n=1 "?key=update"`:            `key=(hidden) n=1 "?key=(hidden)"`,
		`it is update instead of x: "update`:      `it is (hidden) instead of x: "(hidden)`,
	} {
		require.Equal(t, want, h.Hide(text))
	}
}
