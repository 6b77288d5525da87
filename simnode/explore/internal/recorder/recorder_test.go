package recorder

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func start(t *testing.T, maxWait time.Duration, handler http.HandlerFunc) *Recorder {
	service := httptest.NewServer(handler)
	t.Cleanup(service.Close)
	var open atomic.Int32
	publish := func(address string) string { return "http://" + address }
	r, err := Start(Config{ServiceURL: service.URL, MaxWait: maxWait, Publish: publish, Begin: func() func(*traffic.Exchange) {
		assert.EqualValues(t, 1, open.Add(1), "requests overlap")
		return func(*traffic.Exchange) { open.Add(-1) }
	}})
	require.NoError(t, err)
	t.Cleanup(func() { r.Close() })
	return r
}

// finish waits until the latest request has been noted, however busy the machine is.
func finish(r *Recorder) Recording {
	r.turn <- struct{}{}
	<-r.turn
	return r.Close()
}

func post(t *testing.T, url string, body io.Reader) string {
	response, err := http.Post(url, "application/octet-stream", body)
	if !assert.NoError(t, err) {
		return ""
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	assert.NoError(t, err)
	return string(text)
}

// describe responds with all that it has received, in gzip.
func describe(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Encoding", "gzip")
	zipped := gzip.NewWriter(w)
	defer zipped.Close()
	fmt.Fprintf(zipped, "%s %s %v %d %x", r.RequestURI, r.Header.Get("Content-Type"), r.TransferEncoding, len(body), sha256.Sum256(body))
}

func TestARequestIsRepeatedAsItWasSent(t *testing.T) {
	upload := bytes.Repeat([]byte{0, 0xff, '\n'}, 1<<19)
	for name, body := range map[string]io.Reader{
		"no body": nil, "an upload": bytes.NewReader(upload), "chunks": io.MultiReader(bytes.NewReader(upload)),
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, time.Hour, describe)
			seen := post(t, r.URL()+"/a%2Fb?c=1;d", body)
			require.Contains(t, seen, "/a%2Fb?c=1;d application/octet-stream")
			x := finish(r).Exchanges[0]
			require.Empty(t, x.Unusable)
			require.Equal(t, seen, x.Response.Body)
			again, err := Send(t.Context(), r.config.ServiceURL, &x.Request)
			require.NoError(t, err)
			require.Equal(t, x.Response, again)
		})
	}
}

func TestARedirectStaysWithTheRecorderAndKeepsItsCookie(t *testing.T) {
	r := start(t, time.Hour, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/login" {
			http.SetCookie(w, &http.Cookie{Name: "sid", Value: "abcdef"})
			http.Redirect(w, r, fmt.Sprint("http://", r.Context().Value(http.LocalAddrContextKey), "/home"), http.StatusSeeOther)
		}
	})
	jar, _ := cookiejar.New(nil)
	response, err := (&http.Client{Jar: jar}).Post(r.URL()+"/login", "", nil)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	exchanges := finish(r).Exchanges
	require.Len(t, exchanges, 2)
	require.Equal(t, "HTTP 303 http://service/home\n", exchanges[0].Response.String())
	require.Equal(t, []string{"sid=abcdef"}, exchanges[1].Request.Header["Cookie"])
}

func TestParallelRequestsAreRecordedOneAtATime(t *testing.T) {
	r := start(t, time.Hour, describe)
	var clients sync.WaitGroup
	for i := range 20 {
		clients.Go(func() { post(t, fmt.Sprint(r.URL(), "/", i), strings.NewReader("body")) })
	}
	clients.Wait()
	exchanges := finish(r).Exchanges
	require.Len(t, exchanges, 20)
	for _, x := range exchanges {
		require.Contains(t, x.Response.Body, x.Request.Target+" ")
	}
}

func TestAStreamPassesThroughAndHoldsNobodyUp(t *testing.T) {
	for name, head := range map[string]string{
		"a WebSocket": "101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket",
		"events":      "200 OK\r\nContent-Type: text/event-stream",
		"lines":       "200 OK",
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, time.Millisecond, func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodGet {
					conn, _, _ := http.NewResponseController(w).Hijack()
					defer conn.Close()
					fmt.Fprint(conn, "HTTP/1.1 "+head+"\r\n\r\nhello\n")
					_, _ = io.Copy(io.Discard, conn)
				}
			})
			request, _ := http.NewRequest(http.MethodGet, r.URL(), nil)
			request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
			response, err := http.DefaultClient.Do(request)
			require.NoError(t, err)
			defer response.Body.Close()
			line, _ := bufio.NewReader(response.Body).ReadString('\n')
			require.Equal(t, "hello\n", line)
			post(t, r.URL(), nil)
			exchanges := finish(r).Exchanges
			require.Equal(t, []string{reasonStream, ""}, []string{exchanges[0].Unusable, exchanges[1].Unusable})
		})
	}
}

func TestARequestBeyondALimitStillReachesTheService(t *testing.T) {
	r := start(t, time.Hour, describe)
	r.mu.Lock()
	r.totalBytes = MaxTotalBytes
	for range MaxRequests - 2 {
		r.recording.Exchanges = append(r.recording.Exchanges, nil)
	}
	r.mu.Unlock()
	for _, size := range []int{MaxRequestBytes + 1, 7, 8} {
		require.Contains(t, post(t, r.URL(), bytes.NewReader(make([]byte, size))), fmt.Sprint(" ", size, " "))
	}
	recording := finish(r)
	last := recording.Exchanges[MaxRequests-2:]
	require.Equal(t, []string{reasonTooLarge, reasonFull}, []string{last[0].Unusable, last[1].Unusable})
	require.Equal(t, 1, recording.Dropped)
}

func TestOnlyTheServiceIsReached(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("another server was reached") }))
	defer other.Close()
	host := other.Listener.Addr().String()
	r := start(t, time.Hour, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, other.URL, http.StatusFound) })
	require.True(t, r.listener.Addr().(*net.TCPAddr).IP.IsLoopback())
	for line, status := range map[string]int{"GET " + other.URL + "/": 302, "GET //" + host + "/": 302, "CONNECT " + host: 405} {
		conn, err := net.Dial("tcp", r.listener.Addr().String())
		require.NoError(t, err)
		defer conn.Close()
		fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: %s\r\n\r\n", line, host)
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		require.NoError(t, err)
		require.Equal(t, status, response.StatusCode)
	}
	for _, x := range finish(r).Exchanges {
		response, err := Send(t.Context(), r.config.ServiceURL, &x.Request)
		require.NoError(t, err)
		require.Equal(t, http.StatusFound, response.Status)
	}
}
