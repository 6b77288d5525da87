package recorder

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// A client that shares the database may change it as soon as it has its response.
func TestAResponseEndsAfterItsRequestIsNoted(t *testing.T) {
	for name, c := range map[string]struct {
		sizeBytes int
		hasLength bool
	}{"empty": {0, true}, "small": {10, true}, "large": {1 << 20, true}, "chunks": {1 << 20, false}} {
		t.Run(name, func(t *testing.T) {
			service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if c.hasLength {
					w.Header().Set("Content-Length", strconv.Itoa(c.sizeBytes))
				}
				_, _ = w.Write([]byte(strings.Repeat("x", c.sizeBytes)))
			}))
			defer service.Close()
			var noted atomic.Bool
			saveSlowly := func(*traffic.Exchange) {
				longtest.Elapse(t, 100*time.Millisecond)
				noted.Store(true)
			}
			r, err := Start(Config{
				ServiceURL: service.URL, MaxWait: time.Minute,
				Publish: func(address string) string { return "http://" + address },
				Begin:   func() func(*traffic.Exchange) { return saveSlowly },
			})
			require.NoError(t, err)
			defer r.Close()
			require.Len(t, post(t, r.URL(), nil), c.sizeBytes)
			require.True(t, noted.Load())
		})
	}
}
