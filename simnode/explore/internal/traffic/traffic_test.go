package traffic

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

func TestRoute(t *testing.T) {
	for target, want := range map[string]string{
		"/v1/users/17?x=1": "/v1/users/{id}",
		"/memos.api.v1.WorkspaceService/UpdateWorkspaceSetting": "/memos.api.v1.WorkspaceService/UpdateWorkspaceSetting",
		"/files/3.json": "/files/{id}",
		"/checks/0b0e8c1e-77f1-4a51-9c7e-1d2f3a4b5c6d/pause": "/checks/{id}/pause",
		"/articles/my%20title/comments":                      "/articles/{id}/comments",
		"/oauth2/notification-settings":                      "/oauth2/notification-settings",
	} {
		other := &Exchange{Request: Request{Target: "/articles/my%20title"}, Footprint: record.Footprint{Keys: []string{"my title"}}}
		require.Equal(t, "PUT "+want, Routes([]*Exchange{{Request: Request{Method: "PUT", Target: target}}, other})[0])
	}
}

func TestSecretsHaveTheFormThatTheDatabaseSees(t *testing.T) {
	header := func(name, value string) Request { return Request{Header: map[string][]string{name: {value}}} }
	for want, r := range map[string]Request{
		"abc.def":    header("Authorization", "Bearer abc.def"),
		"pw":         header("Authorization", "Basic YW5uOnB3"),
		"k-1":        header("X-Api-Key", "k-1"),
		"session-id": header("Cookie", "lang=en; sid=s%3Asession-id.signature"),
		"t 1":        {Target: "/?access_token=t+1"},
		`p"w`:        {Body: []byte(`{"user": {"name": "ann", "password": "p\"w"}}`)},
		"918273":     {Body: []byte(`{"pin": 918273}`)},
		"p&w":        {Body: []byte("name=ann&password=p%26w")},
		"part":       {Body: []byte("Content-Disposition: form-data; name=\"password\"\r\n\r\npart\r\n")},
	} {
		require.Contains(t, r.Secrets(), want)
		require.NotContains(t, r.Secrets(), "ann")
		require.NotContains(t, r.Secrets(), "en")
	}
}

func TestResemblesIgnoresOnlyWhatTimeMayChange(t *testing.T) {
	require.True(t, Resembles(`{"at": "12:00:01", "ok": true}`, `{"ok": true, "at": "12:07:44"}`))
	require.False(t, Resembles(`{"ok": true}`, `{"ok": false}`))
	require.False(t, Resembles("HTTP 302 /accounts/settings/", "HTTP 302 /accounts/login/?next=/accounts/settings/"))
	require.False(t, Resembles("HTTP 302 /dashboard/overview", "HTTP 302 /authentication/login"))
}
