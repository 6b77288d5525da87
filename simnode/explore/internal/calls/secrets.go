package calls

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
)

var (
	// namedValue matches a name in XML, in broken or nested JSON, in a URL or in plain text, and its
	// quoted value or the first character of a bare one.
	namedValue = regexp.MustCompile(`(\w[\w-]*)["']?(?:\s*[:=]\s*|>)("[^"]*"|'[^']*'|[^<&,\r\n])`)
	// longWord matches a part of a path that may be a credential, as in the URL of a webhook.
	longWord = regexp.MustCompile(`[\w-]{24,}`)
	uuid     = regexp.MustCompile(`^(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
)

func redactText(text string) string {
	var b strings.Builder
	for {
		match := namedValue.FindStringSubmatchIndex(text)
		if match == nil {
			return secret.HideFormats(b.String() + text)
		}
		name, from, to := text[match[2]:match[3]], match[4], match[5]
		b.WriteString(text[:from])
		switch {
		case !secret.IsParameter(name):
			text = text[from:] // the value may hold more names
		case to-from > 1 && strings.ContainsAny(text[from:from+1], `"'`):
			b.WriteString(conceal(text[from:to]))
			text = text[to:]
		default:
			rest := strings.TrimLeftFunc(text[from:], func(r rune) bool { return !strings.ContainsRune("<&,\r\n", r) })
			b.WriteString(conceal(text[from : len(text)-len(rest)]))
			text = rest
		}
	}
}

func redactPath(path string) string {
	return longWord.ReplaceAllStringFunc(redactText(path), func(word string) string {
		if uuid.MatchString(word) || !strings.ContainsAny(word, "0123456789") && word == strings.ToLower(word) {
			return word
		}
		return secret.Hidden
	})
}

// A field that is named like a secret may hold an amount, so it is compared by a digest. Rows moves
// the digests to a column that no report shows. A digest is too short for the masks to take it for an ID.
var concealed = regexp.MustCompile(`\(concealed0(h[0-9a-f]{6})\)`)

// conceal returns a placeholder with the digest of a value.
func conceal(value string) string {
	sum := sha256.Sum256([]byte(value))
	return fmt.Sprintf("(concealed0h%x)", sum[:3])
}

// splitDigests replaces the placeholders of conceal by secret.Hidden, and returns their digests.
func splitDigests(text string) (shown, digests string) {
	var list strings.Builder
	for _, match := range concealed.FindAllStringSubmatch(text, -1) {
		list.WriteString(match[1] + " ")
	}
	return concealed.ReplaceAllLiteralString(text, secret.Hidden), list.String()
}
