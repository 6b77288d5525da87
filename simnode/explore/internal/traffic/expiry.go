package traffic

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"time"
)

// webToken matches a signed JSON Web Token, and has its claims as a group (RFC 7519).
var webToken = regexp.MustCompile(`eyJ[\w-]+\.(eyJ[\w-]+)\.`)

// TokenExpiry returns the earliest exp claim of the request's JSON Web Tokens, or the zero time.
func (r *Request) TokenExpiry() (earliest time.Time) {
	for _, match := range webToken.FindAllStringSubmatch(fmt.Sprint(r.Header, r.Target, string(r.plainBody())), -1) {
		var claims struct{ Exp float64 }
		text, err := base64.RawURLEncoding.DecodeString(match[1])
		if err != nil || json.Unmarshal(text, &claims) != nil || claims.Exp <= 0 || claims.Exp > maxExpirySeconds {
			continue
		}
		if expiry := time.Unix(int64(claims.Exp), 0); earliest.IsZero() || expiry.Before(earliest) {
			earliest = expiry
		}
	}
	return earliest
}

// maxExpirySeconds is in the year 5138. A larger claim may not fit into a time.
const maxExpirySeconds = 1e11
