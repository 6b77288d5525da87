package stub_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/simnode/explore/internal/stub"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// send makes one request to a new stub, and returns the response and the calls that were reported.
func send(t *testing.T, response []byte, method, body string, header http.Header) (contentType, text string, calls []stub.Call) {
	t.Helper()
	reported := make(chan stub.Call, 1)
	s, err := stub.Start(stub.Config{Name: "PAY", Response: response}, func(c stub.Call) { reported <- c })
	require.NoError(t, err)
	defer s.Close()
	require.True(t, strings.HasPrefix(s.URL(), "http://127.0.0.1:"))

	req, err := http.NewRequestWithContext(t.Context(), method, s.URL()+"/charges", strings.NewReader(body))
	require.NoError(t, err)
	req.Header, req.Close = header, true
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusOK, resp.StatusCode)
	content, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	if len(reported) > 0 {
		calls = append(calls, <-reported)
	}
	return resp.Header.Get("Content-Type"), string(content), calls
}

func TestResponse(t *testing.T) {
	for _, c := range []struct {
		response          []byte
		contentType, text string
	}{
		{nil, "application/json", "{}"},
		{[]byte(`{"id": "ch_1"}`), "application/json", `{"id": "ch_1"}`},
		{[]byte(`<?xml version="1.0"?><ok/>`), "text/xml; charset=utf-8", `<?xml version="1.0"?><ok/>`},
	} {
		contentType, text, calls := send(t, c.response, http.MethodGet, "", http.Header{})
		require.Equal(t, c.contentType, contentType)
		require.Equal(t, c.text, text)
		require.Empty(t, calls, "a GET is no write")
	}
}

func TestCallsAreReportedWithoutHeaders(t *testing.T) {
	for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		_, _, calls := send(t, nil, method, "x", http.Header{"Authorization": {"hunter2"}, "Idempotency-Key": {"hunter3"}})
		require.Len(t, calls, 1)
		require.Equal(t, "PAY "+method+" /charges hunter3", calls[0].Key)
		values := fmt.Sprint(calls[0].Rows.Sorted()[0].Values)
		require.Contains(t, values, method+" /charges")
		require.NotContains(t, values, "hunter")
	}
}

func TestHugeBodyIsReadToItsEnd(t *testing.T) {
	_, _, calls := send(t, nil, http.MethodPost, strings.Repeat("x", 32<<20), http.Header{})
	require.Len(t, calls, 1)
	require.Empty(t, calls[0].Key)
	require.Equal(t, "(large)", calls[0].Rows.Sorted()[0].Values[2].Text)
}
