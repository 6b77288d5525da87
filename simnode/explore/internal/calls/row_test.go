package calls_test

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/calls"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

func rowOf(r calls.Request) record.Row { return r.Rows().Sorted()[0] }

func zipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write([]byte(text))
	_ = w.Close()
	return b.String()
}

func TestBody(t *testing.T) {
	const (
		form  = "application/x-www-form-urlencoded"
		parts = "--x7\r\nContent-Disposition: form-data; name=\"to\"\r\n\r\nann\r\n" +
			"--x7\r\nContent-Disposition: form-data; name=\"pdf\"; filename=\"tmp81.pdf\"\r\n\r\n\x00\xff\r\n" +
			"--x7\r\nContent-Disposition: form-data; name=\"password\"\r\n\r\nhunter2\r\n--x7--\r\n"
	)
	nested := func(depth int, inner string) string {
		return strings.Repeat("[", depth) + inner + strings.Repeat("]", depth)
	}
	for _, c := range []struct{ name, contentType, encoding, body, want string }{
		{name: "empty"},
		{name: "JSON", body: `{"b": [3.25, 1.50, 2.0], "a": null, "c": "<\u00e9>"}`, want: `{"a":null,"b":[1.50,2.0,3.25],"c":"<é>"}`},
		{name: "JSON as curl sends it", contentType: form, body: `{"a": "x=1"}`, want: `{"a":"x=1"}`},
		{name: "ids don't decide the order", body: `[{"id":613009,"n":2},{"id":613010,"n":1}]`, want: `[{"id":613010,"n":1},{"id":613009,"n":2}]`},
		{name: "form", contentType: form, body: "b=10%3A00%3A01&a=x+y&c=%zz", want: "a=x y&b=10:00:01&c=%zz"},
		{name: "multipart", contentType: "multipart/form-data; boundary=x7", body: parts, want: "password=(hidden)&pdf=(binary)&to=ann"},
		{name: "gzip", encoding: "gzip", body: zipped(`{"b":1,"a":2}`), want: `{"a":2,"b":1}`},
		{name: "broken gzip", encoding: "gzip", body: "plain", want: "(binary)"},
		{name: "gzip that expands", encoding: "gzip", body: zipped(strings.Repeat("a", 2*calls.MaxBodyBytes)), want: "(large)"},
		{name: "deep JSON", body: nested(32, "1"), want: nested(32, "1")},
		{name: "JSON that is too deep", body: nested(9000, "1"), want: nested(33, "(too deep)")},
		{name: "binary", body: "\x08\x96\x01", want: "(binary)"},
		{name: "an escape code", body: `"\u001b[2J"`, want: "(binary)"},
		{name: "long", body: strings.Repeat("a ", 9000), want: strings.Repeat("a ", 9000)},
		{
			name: "secrets in JSON", body: `{"apiKey":"a","card":{"number":"4242"},"client_secret":1,"author":"ann","source":"sk_live_abcdefgh"}`,
			want: `{"apiKey":"(hidden)","author":"ann","card":"(hidden)","client_secret":"(hidden)","source":"(hidden)"}`,
		},
		{name: "secrets in a form", contentType: form, body: "card%5Bnumber%5D=4242&n=1", want: "card[number]=(hidden)&n=1"},
		{name: "secrets in XML", body: `<a token="x y"><Password>hunter 2</Password></a>`, want: `<a token=(hidden)><Password>(hidden)</Password></a>`},
		{name: "secrets in broken JSON", body: `{"password": "hunter2", "n`, want: `{"password": (hidden), "n`},
		{name: "secrets in a URL", body: `"postgres://u:hunter2@db/x?access_token=abc&n=1"`, want: `"postgres://u:(hidden)@db/x?access_token=(hidden)&n=1"`},
	} {
		row := rowOf(calls.Request{ContentType: c.contentType, ContentEncoding: c.encoding, Body: []byte(c.body)})
		require.Equal(t, c.want, row.Values[2].Text, c.name)
	}
}

func TestRequestLine(t *testing.T) {
	const id = "0a1b2c3d-0000-4000-8000-000000000001"
	for _, c := range []struct {
		method, path, query, line, endpoint string
		undoes                              bool
	}{
		{"POST", "/orders/613007/pay", "z=1&key=k&a=2", "POST /orders/613007/pay?a=2&key=(hidden)&z=1", "S POST /orders/*/pay", false},
		{"POST", "/hooks/Xk3Lq8Zp0Vb7Nw2Rt5Yh9Md4", "", "POST /hooks/(hidden)", "S POST /hooks/*", false},
		{"DELETE", "/holds/" + id, "", "DELETE /holds/" + id, "S DELETE /holds/*", true},
		{"POST", "/subscription_cancellation_requests", "", "POST /subscription_cancellation_requests", "S POST /subscription_cancellation_requests", false},
		{"POST", "/charges/ch_1/refund", "", "POST /charges/ch_1/refund", "S POST /charges/*/refund", true},
		{"POST", "/charges", "cents=-500", "POST /charges?cents=-500", "S POST /charges", true},
	} {
		row := rowOf(calls.Request{Stub: "S", Method: c.method, Path: c.path, RawQuery: c.query, IDs: []string{"ch_1"}})
		require.Equal(t, c.line, row.Values[1].Text)
		require.Equal(t, c.endpoint, calls.Endpoint(row))
		require.Equal(t, c.undoes, calls.Undoes(row), c.line)
	}
}

func FuzzRows(f *testing.F) {
	f.Add("multipart/form-data; boundary=b", "gzip", "a=%ff", []byte(`{"a":[1,{"b":"\n"}]}`))
	f.Fuzz(func(t *testing.T, contentType, encoding, query string, body []byte) {
		for _, v := range rowOf(calls.Request{ContentType: contentType, ContentEncoding: encoding, RawQuery: query, Body: body}).Values {
			require.True(t, utf8.ValidString(v.Text))
			require.NotContains(t, v.Text, "\x1b")
		}
	})
}
