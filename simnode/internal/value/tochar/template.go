package tochar

import (
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// kind says what an item of a template is.
type kind uint8

const (
	isField     kind = iota + 1 // a pattern such as YYYY
	isSeparator                 // a sign that isn't a letter or a digit
	isSpace
	isText // any other character, and all that stand in quotes
)

// item is a pattern with its modifiers, or one character.
type item struct {
	kind  kind
	name  string // of the pattern as written, or the character
	field string // the pattern in capitals
	// fill is FM: no padding. local is TM: names in the session's language.
	fill, local bool
	ordinal     string // "TH" or "th"
	quoted      bool
}

// divide takes a template apart. names lists its patterns, where the first that fits
// counts; dated says that modifiers and separators exist.
func divide(template string, names []string, dated bool) []item {
	var out []item
	for template != "" {
		var it item
		if dated && len(template) >= 2 {
			switch template[:2] {
			case "FM", "fm":
				it.fill, template = true, template[2:]
			case "TM", "tm":
				it.local, template = true, template[2:]
			}
		}
		if name := prefixOf(template, names); name != "" {
			it.kind, it.name, it.field = isField, name, strings.ToUpper(name)
			template = template[len(name):]
			if dated && len(template) >= 2 {
				switch template[:2] {
				case "TH", "th":
					it.ordinal, template = template[:2], template[2:]
				case "SP":
					template = template[2:]
				}
			}
			out = append(out, it)
			continue
		}
		if strings.HasPrefix(template, `"`) {
			out, template = quoted(out, template[1:])
			continue
		}
		if strings.HasPrefix(template, `\"`) {
			template = template[1:]
		}
		if template != "" {
			_, size := utf8.DecodeRuneInString(template)
			out = append(out, item{kind: kindOf(template[0], dated), name: template[:size]})
			template = template[size:]
		}
	}
	return out
}

// quoted reads up to the closing quote; a backslash takes the next character as it is.
func quoted(out []item, rest string) ([]item, string) {
	for rest != "" {
		if rest[0] == '"' {
			return out, rest[1:]
		}
		if rest[0] == '\\' && len(rest) > 1 {
			rest = rest[1:]
		}
		_, size := utf8.DecodeRuneInString(rest)
		out = append(out, item{kind: isText, name: rest[:size], quoted: true})
		rest = rest[size:]
	}
	return out, rest
}

func prefixOf(template string, names []string) string {
	for _, name := range names {
		if strings.HasPrefix(template, name) {
			return name
		}
	}
	return ""
}

func kindOf(c byte, dated bool) kind {
	switch {
	case dated && separates(c):
		return isSeparator
	case interval.IsSpace(c):
		return isSpace
	}
	return isText
}

// separates reports whether c is a sign of ASCII.
func separates(c byte) bool {
	return c > ' ' && c < 0x7f && !interval.IsLetter(c) && !interval.IsDigit(c)
}

// withSmall lists the names, each followed by itself in small letters.
func withSmall(names string) []string {
	var out []string
	for name := range strings.FieldsSeq(names) {
		out = append(out, name)
		if small := strings.ToLower(name); small != name {
			out = append(out, small)
		}
	}
	return out
}

// ordinal gives the end of an ordinal number: "st", "nd", "rd" or "th".
func ordinal(number string) string {
	tens := len(number) > 1 && number[len(number)-2] == '1'
	if tens || number == "" {
		return "th"
	}
	switch number[len(number)-1] {
	case '1':
		return "st"
	case '2':
		return "nd"
	case '3':
		return "rd"
	}
	return "th"
}
