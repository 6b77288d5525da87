package experiment

import (
	"fmt"
	"regexp"
	"strings"
)

// A service may send mail, a request or a text message to an address that it is given. So a fresh value has no
// address at which a stranger may be reached.

// fallbackDomain is reserved. Validators of email addresses accept it more often than .test.
const fallbackDomain = "example.com"

const domainName = `(?:[\pL\d_-]+\.)+\pL[\pL\d-]*`

var (
	mailDomain = regexp.MustCompile(`@(?:` + domainName + `|\[[^\]]+\])`)
	urlHost    = regexp.MustCompile(`://` + domainName)
	// reservedDomain matches the end of a domain of RFC 2606.
	reservedDomain = regexp.MustCompile(`(?i)[@./](?:test|example|invalid|localhost|example\.(?:com|net|org))$`)
	// phoneNumber matches one in international form. A national one can't be told from other numbers.
	phoneNumber = regexp.MustCompile(`^\+(?:[ ()-]*\d){8,15}$`)
)

// withReservedDomains replaces the domain of each email address in a fresh value, and the host of a URL that the
// recorded value lacks.
func withReservedDomains(fresh, recorded string) string {
	fresh = mailDomain.ReplaceAllStringFunc(fresh, func(domain string) string {
		if reservedDomain.MatchString(domain) {
			return domain
		}
		return "@" + fallbackDomain
	})
	return urlHost.ReplaceAllStringFunc(fresh, func(host string) string {
		if reservedDomain.MatchString(host) || strings.Contains(recorded, host) {
			return host
		}
		return "://" + fallbackDomain
	})
}

// fictionalPhoneNumber returns one of the hundred numbers that North America reserves in each area, or "".
func fictionalPhoneNumber(n int) string {
	if n >= 100 {
		return ""
	}
	return fmt.Sprintf("+120255501%02d", n)
}
