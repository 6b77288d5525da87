package secret

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Hidden replaces a secret in a report.
const Hidden = "(hidden)"

// The patterns for names match the result of snakeCase.
var (
	wordBoundary = regexp.MustCompile(`([a-z])([A-Z])`)
	notLetters   = regexp.MustCompile(`[^a-z]+`)
	secretName   = regexp.MustCompile(`passw|passphrase|secret|credential|token|authorization|cookie|bearer|` +
		`(api|private|access|session|auth)_?key|card_?num|(hash|hashed|digest|salt|pwd)_|_(pass|otp|jwt|cvc|cvv|iban|ssn)_`)
	parameterName = regexp.MustCompile(`signature|session|authoriz|jwt|_(key|auth|sig|card|pan|pin)_`)
)

// snakeCase returns a name's words in lower case, with an underscore before and after each.
func snakeCase(name string) string {
	return notLetters.ReplaceAllString("_"+strings.ToLower(wordBoundary.ReplaceAllString(name, "${1}_$2"))+"_", "_")
}

// IsName reports whether a column, a field or a flag with the given name may hold a secret.
func IsName(name string) bool { return secretName.MatchString(snakeCase(name)) }

// IsParameter is IsName for what a program uses to reach another service: the fields and
// headers of a request. Names such as key and session count too, which are ordinary in a
// table. An idempotency key is no secret.
func IsParameter(name string) bool {
	name = snakeCase(name)
	return secretName.MatchString(name) || parameterName.MatchString(name) && !strings.Contains(name, "idempoten")
}

var countOrFlag = regexp.MustCompile(`^(?:-?\d{1,5}(?:\.\d+)?|[tf]|true|false|\d{4}-\d\d-\d\d[ T\d:.+Z-]*)?$`)

// IsHarmless reports whether a value is no secret whatever its name, like those of token_count,
// token_used and password_changed_at.
func IsHarmless(value string) bool { return countOrFlag.MatchString(value) }

// formats has one group for each kind of value that is a secret under any name.
var formats = regexp.MustCompile(strings.Join([]string{
	`://[^\s:/@]*:(?P<password>[^\s/]+)@`,
	`(?P<hash>(?:\$(?:2[abxy]|argon2\w*|scrypt|pbkdf2[\w-]*)|\bpbkdf2_\w+|\bSCRAM-SHA-256)\$[\w$./+=,:-]+)`,
	`\bBearer (?P<token>[\w.~+/=-]{8,})`,
	`\b(?P<token>(?:[sr]k_(?:live|test)_|sk-|whsec_|gh[pousr]_|github_pat_|xox[a-z]-|AKIA|AIza|eyJ)[\w.-]{8,})`,
}, "|"))

// Span is the place of a secret in a text.
type Span struct {
	// From and To are offsets in bytes.
	From, To int
	// Name is that of the secret's variable, flag or field, or else its kind, such as "password".
	Name string
}

func findFormats(text string) (spans []Span) {
	for _, match := range formats.FindAllStringSubmatchIndex(text, -1) {
		for group, name := range formats.SubexpNames() {
			if name != "" && match[2*group] >= 0 {
				spans = append(spans, Span{match[2*group], match[2*group+1], name})
			}
		}
	}
	return spans
}

// HideFormats replaces the passwords of URLs, password hashes and the tokens of well-known services.
func HideFormats(text string) string { return hideSpans(text, findFormats(text)) }

// joinOverlaps orders spans, and makes one of those that overlap. It has the name of the first.
func joinOverlaps(spans []Span) (joined []Span) {
	slices.SortStableFunc(spans, func(a, b Span) int { return cmp.Or(a.From-b.From, b.To-a.To) })
	for _, s := range spans {
		if last := len(joined) - 1; last >= 0 && s.From < joined[last].To {
			joined[last].To = max(joined[last].To, s.To)
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}

func hideSpans(text string, spans []Span) string {
	var b strings.Builder
	from := 0
	for _, s := range spans {
		b.WriteString(text[from:s.From] + Hidden)
		from = s.To
	}
	return b.String() + text[from:]
}

var (
	longWord = regexp.MustCompile(`[\w+-]{16,}`)
	// classChange matches where letters and digits, or the two cases, meet.
	classChange = regexp.MustCompile(`\d[A-Za-z]|[A-Za-z]\d|[a-z][A-Z]`)
	plainWord   = regexp.MustCompile(`^(?:[A-Z]?[a-z]{2,})+$`)
)

// RandomWords returns the words of a text that look like tokens, UUIDs included.
func RandomWords(text string) []string {
	return slices.DeleteFunc(longWord.FindAllString(text, -1), func(word string) bool {
		isOneRun := len(word) >= 24 && !strings.ContainsAny(word, "_-") && word == strings.ToUpper(word)
		return !isOneRun && (len(classChange.FindAllStringIndex(word, 3)) < 3 || plainWord.MatchString(word))
	})
}
