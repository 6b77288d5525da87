package traffic

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorsOfGraphQLAndJSONRPC(t *testing.T) {
	const none, whole, partial = "none", "whole", "partial"
	for body, want := range map[string]string{
		`{"errors": [{"message": "no"}]}`:                                          whole,
		`{"data": {"pay": null}, "errors": [{"message": "no"}], "extensions": {}}`: whole,
		`{"data": {"pay": 1, "ship": null}, "errors": [{"message": "no"}]}`:        partial,
		`[{"data": {"pay": 1}}, {"errors": [{"message": "no"}]}]`:                  partial,
		`{"data": {"pay": 1}, "errors": []}`:                                       none,
		`{"data": {"errors": [{"message": "a stored one"}]}}`:                      none,
		`{"job": 7, "errors": ["of its last attempt"]}`:                            none,
		`{"jsonrpc": "2.0", "error": {"code": -32603, "message": ""}, "id": null}`: whole,
		`{"jsonrpc": "2.0", "result": {"error": 1}, "id": 1}`:                      none,
		`{"result": null, "error": "no", "id": 1}`:                                 whole,
		`{"result": 1, "error": null, "id": 1}`:                                    none,
		`{"id": 7, "error": "a stored one"}`:                                       none,
		`[{"jsonrpc": "2.0", "result": 1}, {"jsonrpc": "2.0", "error": {}}]`:       partial,
		`"error`: none,
		``:       none,
	} {
		got := none
		if e := ErrorIn(body); e.IsPartial {
			got = partial
		} else if e.Text != "" {
			got = whole
		}
		require.Equal(t, want, got, body)
	}
}

func TestFormOfAFailure(t *testing.T) {
	const ok, timeout = `{"ok": true, "id": 7}`, `{"ok": false, "error": "statement timeout"}`
	for name, test := range map[string]struct {
		success, failure, response string
		readsOnly, want            bool
	}{
		"another error's text":             {success: ok, failure: timeout, response: `{"ok": false, "error": "EOF"}`, want: true},
		"only a flag":                      {success: ok, failure: `{"ok": false}`, response: `{"ok": false}`, want: true},
		"a code and a message":             {success: `{"code": 0, "msg": "ok"}`, failure: `{"code": 5, "msg": "db: late"}`, response: `{"code": 6, "msg": "db: gone"}`, want: true},
		"a message with no word in common": {success: `{"msg": "ok", "data": 7}`, failure: `{"msg": "statement timeout", "data": null}`, response: `{"msg": "EOF", "data": null}`, want: true},
		"another state":                    {success: `{"state": "on"}`, failure: `{"state": "error"}`, response: `{"state": "off"}`},
		"another text":                     {success: "Saved", failure: "statement timeout", response: "Queued"},
		"text":                             {success: "Saved.", failure: "Error: timeout", response: "Error: EOF", want: true},
		"a failure of a read":              {success: ok, failure: timeout, response: timeout, readsOnly: true, want: true},
		"a success":                        {success: ok, failure: timeout, response: `{"ok": true, "id": 8}`},
		"a success with a remark":          {success: ok, failure: timeout, response: `{"ok": true, "id": 7, "mail": "timeout"}`},
		"one word in common":               {success: "Order saved and paid", failure: "Sorry, not now", response: "Order saved and not paid"},
		"as on success":                    {success: ok, failure: ok, response: ok},
		"no ID":                            {success: ok, failure: `{"ok": true, "id": null}`, response: `{"ok": true, "id": null}`},
		"no ID in a text":                  {success: "Order 7", failure: "Order undefined", response: "Order undefined"},
		"an empty struct":                  {success: `{"id": 7, "active": true}`, failure: `{"id": 0, "active": false}`, response: `{"id": 0, "active": false}`},
		"another answer":                   {success: `{"allowed": false}`, failure: `{"allowed": true}`, response: `{"allowed": true}`, readsOnly: true},
	} {
		of := func(body string) Features { return FeaturesOf(Response{Status: 200, Body: body}.String()) }
		form, ok := NewFailureForm(of(test.success), of(test.failure), of(test.failure), !test.readsOnly)
		require.Equal(t, test.want, ok && form.Matches(of(test.response)), name)
	}
}

func TestRandomWordIsNoSignOfAFailure(t *testing.T) {
	of := func(code string) Features {
		return FeaturesOf(Response{Status: 200, Body: `{"code": "` + code + `"}`}.String())
	}
	_, ok := NewFailureForm(of("xkqz"), of("mmpa"), of("rtwe"), true)
	require.False(t, ok)
}
