package explore_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
)

// expiringConfig explores a correct route whose token is valid for some requests. refuse responds to
// the later ones.
func expiringConfig(token string, validFor int32, refuse http.HandlerFunc) explore.Config {
	var requests atomic.Int32 // stands for the clock, which a restart doesn't reset
	return routedConfig(func(s routedService) {
		s.HandleFunc("POST /lists", func(w http.ResponseWriter, r *http.Request) {
			if requests.Add(1) > validFor {
				refuse(w, r)
				return
			}
			s.exec(w, "insert into lists default values")
		})
	}, func(c *apiClient) { c.send("POST /lists", token) })
}

// outcomeOf returns the report of a sweep, or its error.
func outcomeOf(t *testing.T, cfg explore.Config) string {
	r, err := explore.Run(t.Context(), cfg)
	if err != nil {
		return err.Error()
	}
	require.Empty(t, r.Findings, r.String())
	return r.String()
}

func unauthorized(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }

func TestExpiredTokenIsNamedAndIsNoFinding(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	refusals := map[string]http.HandlerFunc{
		"401":        unauthorized,
		"a redirect": func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", http.StatusFound) },
		"a page":     func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "please log in") },
	}
	for name, refuse := range refusals {
		for _, validFor := range []int32{3, 7, 10, 11, 14, 20} {
			t.Run(fmt.Sprint(name, " after ", validFor), func(t *testing.T) {
				t.Parallel()
				cfg := expiringConfig("abcdefgh12345678", validFor, refuse)
				cfg.Timeout = time.Second
				outcome := outcomeOf(t, cfg)
				require.Contains(t, outcome, "credentials have probably expired")
				require.NotContains(t, outcome, "is complete")
			})
		}
	}
}

func TestExpiryOfAJWTIsGivenExactly(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	encode := base64.RawURLEncoding.EncodeToString
	parts := []string{encode([]byte(`{"alg":"HS256"}`)), encode([]byte(`{"sub":"ann","exp":1000000000}`)), encode([]byte("a signature"))}
	outcome := outcomeOf(t, expiringConfig(strings.Join(parts, "."), 1, unauthorized))
	require.Contains(t, outcome, "its token has expired at 01:46:40 UTC")
	require.NotContains(t, outcome, parts[1])
}

func TestExpiredTokenOfASingleRequestIsNoOutage(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var expired atomic.Bool
	cfg := serviceConfig(1, new(atomic.Int32), func(ctx context.Context, s *testService) (string, error) {
		if expired.Load() {
			return "", errors.New("please log in")
		}
		_, err := s.Exec(ctx, "update accounts set balance = 90")
		expired.Store(err != nil)
		return "", err
	})
	cfg.Timeout = 500 * time.Millisecond
	_, err := explore.Run(t.Context(), cfg)
	require.ErrorContains(t, err, "credentials have expired")
	require.ErrorContains(t, err, "please log in")
}

func TestTheRecordedResponseIsNoSignOfExpiry(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var requests atomic.Int32
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("POST /lists", func(w http.ResponseWriter, _ *http.Request) {
			s.exec(w, fmt.Sprint("insert into lists select where ", requests.Add(1) <= 3))
		})
	}, func(c *apiClient) { c.send("POST /lists", "abcdefgh12345678") })
	require.NotContains(t, outcomeOf(t, cfg), "probably expired")
}
