package secret

import "regexp"

var (
	// nestedField matches the name of a JSON field, and the beginning of its object or array.
	nestedField = regexp.MustCompile(`"([\w.-]+)"\s*:\s*[\[{]`)
	// nestedToken matches a string with the colon that makes it a name, a long number, or a bracket.
	nestedToken = regexp.MustCompile(`"((?:[^"\\]|\\.)*)"?(\s*:)?|(\d{4,})|[\[\]{}]`)
)

// InNestedJSON returns the strings and long numbers in each object or array whose name isSecret accepts, such
// as x in {"password": {"first": "x"}}. The JSON may be a part of the text, and may break off. A string keeps
// its escapes.
func InNestedJSON(text string, isSecret func(name string) bool) (spans []Span) {
	for from := 0; ; {
		match := nestedField.FindStringSubmatchIndex(text[from:])
		if match == nil {
			return spans
		}
		name := text[from+match[2] : from+match[3]]
		from += match[1]
		if isSecret(name) {
			var values []Span
			values, from = valuesUpToBracket(text, from, name)
			spans = append(spans, values...)
		}
	}
}

// valuesUpToBracket returns the values of the object or array that is open at an offset, and where it ends.
func valuesUpToBracket(text string, from int, name string) (spans []Span, end int) {
	for depth := 1; depth > 0; {
		match := nestedToken.FindStringSubmatchIndex(text[from:])
		if match == nil {
			return spans, len(text)
		}
		switch first := text[from+match[0]]; {
		case first == '{', first == '[':
			depth++
		case first == '}', first == ']':
			depth--
		case first != '"':
			spans = append(spans, Span{from + match[6], from + match[7], name})
		case match[4] < 0:
			spans = append(spans, Span{from + match[2], from + match[3], name})
		}
		from += match[1]
	}
	return spans, from
}
