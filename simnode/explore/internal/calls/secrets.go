package calls

import (
	"regexp"
	"strings"
)

// hidden stands for a secret. A program under test often runs with real credentials, and reports end
// up in the logs of CI.
const hidden = "(hidden)"

// secretName matches the name of a field with a secret, in snake case, camel case or with brackets.
const secretName = `(?i:passw|passphrase|secret|token|credential|authoriz|signature|cookie|session|bearer|jwt|api.?key|access.?key|private.?key|card.?num|cvc|cvv|iban)` +
	`|(?:\b|_)(?i:key|pass|pwd|auth|sig|card|pan|pin|otp|ssn)(?:\b|_)|[a-z](?:Key|Pass|Auth|Card|Pin)\b`

var (
	secretField = regexp.MustCompile(secretName)
	// secretInText matches a named secret in XML, in broken or nested JSON, in a URL or in plain text.
	secretInText = regexp.MustCompile(`((?:` + secretName + `)[\w-]*["']?(?:\s*[:=]\s*|>))(?:"[^"]*"|'[^']*'|[^<&,\r\n]+)`)
	// secretValue matches the formats of common credentials, whatever their field is called.
	secretValue = regexp.MustCompile(`\b(?:Bearer [\w.~+/=-]{8,}|(?:[sr]k_(?:live|test)_|sk-|whsec_|gh[pousr]_|github_pat_|xox[a-z]-|AKIA|AIza|eyJ)[\w.-]{8,})`)
	urlPassword = regexp.MustCompile(`(://[^/\s:@]*:)[^/\s]+@`)
	// longWord matches a part of a path that may be a credential, as in the URL of a webhook.
	longWord = regexp.MustCompile(`[\w-]{24,}`)
	uuid     = regexp.MustCompile(`^(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
)

func isSecret(name string) bool { return secretField.MatchString(name) }

func redactText(text string) string {
	text = secretInText.ReplaceAllString(text, "${1}"+hidden)
	text = secretValue.ReplaceAllString(text, hidden)
	return urlPassword.ReplaceAllString(text, "${1}"+hidden+"@")
}

func redactPath(path string) string {
	return longWord.ReplaceAllStringFunc(redactText(path), func(word string) string {
		if uuid.MatchString(word) || !strings.ContainsAny(word, "0123456789") && word == strings.ToLower(word) {
			return word
		}
		return hidden
	})
}
