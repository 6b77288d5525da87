package traffic

import (
	"net/url"
	"regexp"
	"strings"
)

// A cookie may hold a message for the next page, such as "Thanks for your subscription". Its words are no
// secrets, and to hide them would also hide the routes and tables with those names.
var (
	// ordinaryWord matches a word without digits or inner capitals, and several that are joined as in a path.
	ordinaryWord = regexp.MustCompile(`^(?:[/_-]*[A-Z]?[a-z]+)(?:[/_-]+[A-Z]?[a-z]+)*[/_-]*$`)
	// overlongWord matches more letters in a row than nearly any word has.
	overlongWord = regexp.MustCompile(`[a-z]{21}`)
	// wordBefore and wordAfter match the text around a word of a sentence.
	wordBefore = regexp.MustCompile(`[\pL\d] ?[,.:!?]? [\\"'(“„«]*\pL*$`)
	wordAfter  = regexp.MustCompile(`^\pL*[\\"')”“»]*[,.:!?]? [\pL\d]`)
	// announcesToken matches the words, or a name such as "sid=", before a credential, which may look like an ordinary word.
	announcesToken = regexp.MustCompile(`(?i)(?:^(?:bearer|basic|token)|\b(?:token|code|password|key|secret)(?::| is:?)) ["']?$` +
		`|(?:token|code|password|key|secret|session|id)=["']?$`)
)

// cookieParts returns the parts of a cookie's value that may be tokens, and those that are words of a sentence.
func cookieParts(value string) (tokens, words []string) {
	const contextBytes = 40 // covers the longest match of announcesToken
	for _, at := range tokenPart.FindAllStringIndex(value, -1) {
		before, part, after := value[max(at[0]-contextBytes, 0):at[0]], value[at[0]:at[1]], value[at[1]:]
		isInSentence := wordBefore.MatchString(before) || wordAfter.MatchString(after)
		isWord := ordinaryWord.MatchString(part) && !overlongWord.MatchString(part)
		if isInSentence && isWord && !announcesToken.MatchString(before) {
			words = append(words, part)
		} else {
			tokens = append(tokens, part)
		}
	}
	return tokens, words
}

// CookieWords returns the words of the sentences in an exchange's cookies. Before version 6 of the rules they
// counted as secrets, so the IDs of older baselines lack them.
func (x *Exchange) CookieWords() (all []string) {
	for _, cookie := range append(x.Request.cookies(), x.Response.Cookies...) {
		_, plain := cookieValue(cookie)
		_, words := cookieParts(plain)
		all = append(all, words...)
	}
	return all
}

func (r *Request) cookies() (cookies []string) {
	for _, header := range r.Header["Cookie"] {
		cookies = append(cookies, strings.Split(header, ";")...)
	}
	return cookies
}

// cookieValue returns a cookie's value as it is sent, and without quotes and escapes. plain is "" if the
// value isn't escaped properly.
func cookieValue(cookie string) (value, plain string) {
	pair, _, _ := strings.Cut(cookie, ";")
	_, value, _ = strings.Cut(pair, "=")
	plain, _ = url.PathUnescape(strings.Trim(value, `"`))
	return value, plain
}
