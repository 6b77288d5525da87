package traffic

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/secret"
)

var (
	// namedField matches a field of JSON, of a form or of a multipart body.
	namedField = regexp.MustCompile(`"([\w.-]+)"\s*:\s*"((?:[^"\\]|\\.)*)|(?:^|[?&])([\w.%\[\]-]+)=([^&\s]+)|; name="([^"]+)"\r\n\r\n([^\r]+)|"([\w.-]+)"\s*:\s*(\d{4,})`)
	// tokenPart matches a part of a credential. A signed cookie has the session's ID beside the signature.
	tokenPart = regexp.MustCompile(`[\w+/-]{8,}`)
)

// minCookieLength keeps settings such as lang=en out of the secrets.
const minCookieLength = 4

// Secrets returns the tokens, cookies and passwords of a request, in each form in which a service may
// pass them to its database.
func (r *Request) Secrets() (secrets []string) {
	for name, values := range r.Header {
		for _, value := range values {
			switch {
			case name == "Cookie":
				secrets = append(secrets, cookieSecrets(strings.Split(value, ";"))...)
			case secret.IsParameter(name):
				secrets = append(secrets, credentialSecrets(value)...)
			}
		}
	}
	body, _ := Decompress(r.Body, strings.Join(r.Header["Content-Encoding"], ""))
	return slices.Concat(secrets, fieldSecrets(r.Target), fieldSecrets(string(body)))
}

// Secrets returns the tokens and cookies that a response gives out.
func (r Response) Secrets() []string {
	return slices.Concat(cookieSecrets(r.Cookies), fieldSecrets(r.Location), fieldSecrets(r.Body))
}

func cookieSecrets(cookies []string) (secrets []string) {
	for _, cookie := range cookies {
		pair, _, _ := strings.Cut(cookie, ";")
		if _, value, _ := strings.Cut(pair, "="); len(value) >= minCookieLength {
			plain, _ := url.PathUnescape(strings.Trim(value, `"`)) // "" if the value isn't escaped properly
			secrets = append(append(secrets, value, plain), tokenPart.FindAllString(plain, -1)...)
		}
	}
	return secrets
}

func credentialSecrets(header string) []string {
	credential := header[strings.IndexByte(header, ' ')+1:]
	secrets := append(tokenPart.FindAllString(credential, -1), credential)
	if plain, err := base64.StdEncoding.DecodeString(credential); err == nil && strings.HasPrefix(strings.ToLower(header), "basic ") {
		user, password, _ := strings.Cut(string(plain), ":")
		secrets = append(secrets, cmp.Or(password, user)) // some APIs take their key as the user
	}
	return secrets
}

func fieldSecrets(text string) (secrets []string) {
	for _, m := range namedField.FindAllStringSubmatch(text, -1) {
		name, value := m[1]+m[3]+m[5]+m[7], m[2]+m[4]+m[6]+m[8] // only one pair of groups has matched
		if !secret.IsParameter(name) {
			continue
		}
		plain, _ := url.QueryUnescape(m[4])
		if m[2] != "" {
			_ = json.Unmarshal([]byte(`"`+value+`"`), &plain) // the escaped form is hidden in any case
		}
		secrets = append(secrets, value, plain)
	}
	return secrets
}
