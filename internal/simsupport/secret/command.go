package secret

import (
	"regexp"
	"slices"
	"strings"
)

// shellValue matches a word of a script. Its groups leave out the quotes.
const shellValue = `(?:'([^']*)'|"([^"]*)"|([^\s'";&|]+))`

// argumentForms has the ways to write a named value in an argument or a script. A pattern's first group
// is the name, and the last group that matches is the value.
var argumentForms = []struct {
	pattern  *regexp.Regexp
	isSecret func(name string) bool
}{
	{regexp.MustCompile(`(?s)^--?([\w-]+)=(.+)$`), IsName},
	{regexp.MustCompile(`--([\w-]+)(?:=| +)` + shellValue), IsName},
	{regexp.MustCompile(`\b([A-Z][A-Z\d_]*)=` + shellValue), isVariable},
	{regexp.MustCompile(`(\w[\w-]*)=([^\s'";&|]+)`), IsName},
	{regexp.MustCompile(`\\?"([\w-]+)\\?" *: *\\?"([^"\\]+)`), IsName},
	{regexp.MustCompile(`(?:^|(?:-H|--header)[ =]*["']|^-H=|^--header=)([\w-]+): *(?:(?:Bearer|Basic|Token) +)?([^'"\n]+)`), IsParameter},
	{regexp.MustCompile(`(?:-H|--header) +([\w-]+):([^\s'"]+)`), IsParameter},
	{regexp.MustCompile(`(?:^|\s)(-u|--user)[ =]*["']?[^\s:'"]*:([^\s'"/][^\s'"]*)`), func(string) bool { return true }},
}

// isVariable accepts STRIPE_KEY, but not the settings that IsParameter would, such as AUTH_URL.
func isVariable(name string) bool {
	return IsName(name) || strings.HasSuffix(name, "_KEY") && IsParameter(name)
}

var (
	flagWithoutValue = regexp.MustCompile(`^--?\w[\w-]*$`)
	// notLiteral matches another flag, and a value that a script takes from a variable or a command.
	notLiteral = regexp.MustCompile("^--?(?:\\w|$)|(?:^|[\\s=])[$`]")
)

// InArgument returns the secrets in an argument of a command, in order. The argument may be a shell
// script. previous is the argument before it, which may be its flag. known may be nil.
func InArgument(previous, arg string, known Known) []Span {
	if name := known[arg]; name == PasswordName && len(arg) >= minWordLength && arg != "test" { // as in "npm test"
		return []Span{{0, len(arg), name}}
	}
	found := slices.DeleteFunc(append(findNamed(arg), findFormats(arg)...), func(s Span) bool { return !isLiteral(arg, s) })
	if flagWithoutValue.MatchString(previous) {
		offset := len(previous) + 1
		for _, s := range findNamed(previous + "=" + arg) {
			if s = (Span{s.From - offset, s.To - offset, s.Name}); s.From >= 0 && isLiteral(arg, s) {
				found = append(found, s)
			}
		}
	}
	return joinOverlaps(append(found, known.Find(arg)...))
}

// isLiteral reports whether a named value is written in an argument, and may be a secret.
func isLiteral(arg string, s Span) bool {
	value := arg[s.From:s.To]
	return value != "" && !notLiteral.MatchString(value) && (isPassword(s.Name) || !IsHarmless(value))
}

// isPassword accepts "pwd" too, so that no secret is named after the shell's PWD or OLDPWD.
func isPassword(name string) bool {
	name = strings.ToLower(name)
	return strings.Contains(name, "password") || strings.Contains(name, "pwd")
}

func findNamed(text string) (spans []Span) {
	for _, form := range argumentForms {
		// A match that is no secret may hold one, as --data=token=x does.
		for from := 0; from < len(text); {
			match := form.pattern.FindStringSubmatchIndex(text[from:])
			if match == nil {
				break
			}
			for match[len(match)-1] < 0 {
				match = match[:len(match)-2]
			}
			s := Span{from + match[len(match)-2], from + match[len(match)-1], text[from+match[2] : from+match[3]]}
			if form.isSecret(s.Name) && !strings.HasPrefix(s.Name, "no-") {
				if isPassword(s.Name) || s.Name[0] == '-' {
					s.Name = PasswordName
				}
				spans = append(spans, s)
			}
			from += match[3]
		}
	}
	for _, s := range InNestedJSON(text, IsName) {
		if isPassword(s.Name) {
			s.Name = PasswordName
		}
		spans = append(spans, s)
	}
	return spans
}
