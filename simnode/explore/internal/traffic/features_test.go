package traffic

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARemarkOnASuccessIsNoFailure(t *testing.T) {
	for _, test := range []struct {
		success, failure string
		isLearned        bool
	}{
		{`{"ok": true, "status": "subscribed"}`, `{"ok": true, "status": "already subscribed"}`, false},
		{`{"ok": true, "status": "subscribed"}`, `{"ok": true, "status": "nothing to do"}`, false},
		{`{"status": "subscribed"}`, `{"status": "you are already subscribed"}`, false},
		{"subscribed", "already subscribed", false},
		{`{"ok": true, "status": "paid", "firstOrder": true}`, `{"ok": true, "status": "paid", "firstOrder": false}`, false},
		{`{"status": "created", "cached": true}`, `{"status": "created", "cached": false}`, false},
		{`{"ok": true, "status": "paid"}`, `{"ok": false, "status": "failed"}`, true},
		{`{"ok": true, "public": true}`, `{"ok": false, "public": true, "error": "timeout"}`, true},
		{`{"error": ""}`, `{"error": "timeout"}`, true},
		{"<h1>Lists</h1>", "<h1>Lists</h1><p>Something went wrong</p>", true},
		{"", "failed", true},
	} {
		of := func(body string) Features { return FeaturesOf(Response{Status: 200, Body: body}.String()) }
		_, ok := NewFailureForm(of(test.success), of(test.failure), of(test.failure), true)
		require.Equal(t, test.isLearned, ok, test.failure)
	}
}

func TestOutlineLeavesOutWhatVariesWithTheRoute(t *testing.T) {
	for _, test := range []struct{ success, failure, want string }{
		{"HTTP 200\n" + `{"ok": true}`, "HTTP 200\n" + `{"ok": false, "why": "saving list 7: timeout"}`, "HTTP 200 {ok: false, why: …}"},
		{"HTTP 200\n" + `{"status": "saved"}`, "HTTP 200\n" + `{"status": "skipped", "id": 7}`, "HTTP 200 {id: …, status: skipped}"},
		{"HTTP 200\n" + `{"text": "saved"}`, "HTTP 200\n" + `{"text": "nothing to do here"}`, "HTTP 200 {text: nothing to do…}"},
		{"HTTP 200\n<p>Saved</p>", "HTTP 200\n<p>Something went wrong in lists</p>", "HTTP 200 Something went wrong…"},
		{"HTTP 302 /lists\n", "HTTP 302 /login?next=/lists\n", "HTTP 302 /login …"},
	} {
		require.Equal(t, test.want, Outline(test.failure, FeaturesOf(test.success)))
	}
}
