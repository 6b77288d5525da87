package regex

import "unicode"

// goClasses are the classes in the syntax of package regexp, without the brackets.
var goClasses = map[string]string{
	"alnum": `\p{L}\p{Nd}\p{Nl}`, "alpha": `\p{L}`, "blank": ` \t`, "cntrl": `\p{Cc}`, "digit": `0-9`,
	"graph": `\p{L}\p{M}\p{N}\p{P}\p{S}`, "lower": `\p{Ll}`, "print": ` \p{L}\p{M}\p{N}\p{P}\p{S}`,
	"punct": `\p{P}\p{S}`, "space": `\t-\r \x{85}\x{2000}-\x{2006}\x{2008}-\x{200a}\x{2028}\x{2029}\x{205f}\x{3000}\x{1680}`,
	"upper": `\p{Lu}`, "xdigit": `0-9A-Fa-f`, "word": `\p{L}\p{Nd}\p{Nl}_`, "ascii": `\x00-\x7f`,
}

// isIn reports whether a character is in a class, as in a locale of Unicode.
func isIn(class string, c rune) bool {
	switch class {
	case "alnum":
		return unicode.In(c, unicode.L, unicode.Nd, unicode.Nl)
	case "alpha":
		return unicode.IsLetter(c)
	case "blank":
		return c == ' ' || c == '\t'
	case "cntrl":
		return unicode.IsControl(c)
	case "digit":
		return c >= '0' && c <= '9'
	case "graph":
		return c != ' ' && unicode.IsGraphic(c) && !unicode.Is(unicode.Zs, c)
	case "lower":
		return unicode.Is(unicode.Ll, c)
	case "print":
		return c == ' ' || isIn("graph", c)
	case "punct":
		return unicode.IsPunct(c) || unicode.IsSymbol(c)
	case "space":
		return unicode.IsSpace(c) && c != 0xa0 && c != 0x2007 && c != 0x202f
	case "upper":
		return unicode.Is(unicode.Lu, c)
	case "xdigit":
		return c >= '0' && c <= '9' || c >= 'a' && c <= 'f' || c >= 'A' && c <= 'F'
	case "word":
		return c == '_' || isIn("alnum", c)
	case "ascii":
		return c < 0x80
	}
	return false
}

func toLower(c rune) rune { return unicode.ToLower(c) }
func toUpper(c rune) rune { return unicode.ToUpper(c) }
