package page

import (
	"crypto/subtle"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// guard keeps other web sites, and other users of the machine, from reading or acting.
type guard struct {
	host  string // as the user gave it
	token string
}

// sameSite refuses requests that a foreign page has caused.
func (g guard) sameSite(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		switch origin := r.Header.Get("Origin"); {
		case !g.ownHost(r.Host):
			http.Error(w, "unknown Host: use localhost, an IP address or the name given to --http", http.StatusForbidden)
		case origin != "" && origin != "http://"+r.Host:
			http.Error(w, "requests from another Origin are refused", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// ownHost refuses names that another site could point at this machine (DNS rebinding).
// The port may differ, as it does behind an SSH tunnel.
func (g guard) ownHost(hostPort string) bool {
	host := (&url.URL{Host: hostPort}).Hostname()
	_, err := netip.ParseAddr(host)
	return err == nil || strings.EqualFold(host, "localhost") || strings.EqualFold(host, g.host)
}

// withToken refuses requests without the token.
func (g guard) withToken(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.URL.Query().Get("token")), []byte(g.token)) != 1 {
			http.Error(w, "the token is missing or wrong: open the address that the command printed", http.StatusForbidden)
			return
		}
		next(w, r)
	}
}
