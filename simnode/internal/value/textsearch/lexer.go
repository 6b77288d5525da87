package textsearch

import (
	"iter"
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// token is a part of a text that a dictionary looks at.
type token struct {
	text string
	kind string // as ts_token_type names it
	role role
}

// role is what a token means to a headline. Dictionaries see those before markup.
type role uint8

const (
	ordinary role = iota
	numeral       // no headline ends with it
	whole         // its parts follow
	markup        // an entity or a protocol
	tag
	blank
)

const (
	hostForm = `(?:[A-Za-z0-9][A-Za-z0-9_-]*\.)+[A-Za-z]{2,}`
	wordForm = `[\p{L}\p{M}][\p{L}\p{M}\p{N}]*`
	fileForm = `[A-Za-z0-9_][A-Za-z0-9_-]*`
)

// form is what one kind of token looks like.
type form struct {
	// needs has characters of which the token has at least one before its first space. It may be empty.
	needs string
	*regexp.Regexp
	make func(text string) []token
	// inside says that the token may end inside a word.
	inside bool
}

// forms are tried in their order; the longest of the first that match wins.
var forms = sync.OnceValue(func() []form {
	compile := func(s string) *regexp.Regexp {
		re := regexp.MustCompile(`^(?:` + s + `)`)
		re.Longest()
		return re
	}
	as := func(kind string, r role) func(string) []token {
		return func(text string) []token { return []token{{text, kind, r}} }
	}
	return []form{
		{"<", compile(`<!--(?s:.*?)-->|</?[A-Za-z][A-Za-z0-9:_-]*(?:[\s/][^<>]*)?>|<[!?][^<>]*>`), as("tag", tag), true},
		{"&", compile(`&(?:#[0-9]+|#[xX][0-9a-fA-F]+|[A-Za-z][A-Za-z0-9]*);`), as("entity", markup), true},
		{":", compile(`[A-Za-z]+://`), as("protocol", markup), true},
		{"@", compile(`[A-Za-z0-9][A-Za-z0-9._-]*@` + hostForm), as("email", ordinary), false},
		{".", compile(hostForm + `(?::[0-9]+)?(?:/[!-;=?-~]*)?`), address, false},
		{".", compile(`[0-9]+(?:\.[0-9]+){2,}`), as("version", numeral), false},
		{"eE", compile(`[+-]?[0-9]+(?:\.[0-9]+)?[eE][+-]?[0-9]+`), as("sfloat", numeral), true},
		{"./", compile(`(?:~|\.{1,2})?/` + fileForm + `(?:[./]` + fileForm + `)*|` + fileForm + `(?:[./]` + fileForm + `)+`), file, false},
		{"+-", compile(`[+-][0-9]+(?:\.[0-9]+)?`), number, true},
		{"0123456789", compile(`[0-9]+(?:\.[0-9]+)?`), number, false},
		{"-", compile(wordForm + `(?:-\p{N}*` + wordForm + `)+`), hyphenated, false},
		{"", compile(`[\p{L}\p{M}\p{N}]+`), func(text string) []token {
			return []token{{text, byLetters(text, "asciiword", "word", "numword"), ordinary}}
		}, false},
	}
})

// file is a path, or a number with a point, which has the same form.
func file(text string) []token {
	if strings.Trim(text, "0123456789") == "." {
		return number(text)
	}
	return []token{{text: text, kind: "file"}}
}

// address is a URL without its protocol: it counts as a whole, then by its host and path.
func address(text string) []token {
	host, path, ok := strings.Cut(text, "/")
	if !ok || path == "" {
		return []token{{text: host, kind: "host"}, {text: text[len(host):], kind: "blank", role: blank}}
	}
	return []token{{text, "url", whole}, {text: host, kind: "host"}, {text: "/" + path, kind: "url_path"}}
}

// hyphenated is a word such as up-to-date: it counts as a whole and by its parts.
func hyphenated(text string) []token {
	out := []token{{text, byLetters(text, "asciihword", "hword", "numhword"), whole}}
	for part := range strings.SplitSeq(text, "-") {
		kind := byLetters(part, "hword_asciipart", "hword_part", "hword_numpart")
		out = append(out, token{part, kind, ordinary}, token{text: "-", kind: "blank", role: blank})
	}
	return out[:len(out)-1]
}

// byLetters chooses the kind of a word.
func byLetters(text, ascii, letters, withDigits string) string {
	switch {
	case strings.ContainsFunc(text, unicode.IsNumber):
		return withDigits
	case utf8.RuneCountInString(text) == len(text):
		return ascii
	}
	return letters
}

func number(text string) []token {
	kind := "uint"
	if strings.Contains(text, ".") {
		kind = "float"
	} else if strings.ContainsAny(text, "+-") {
		kind = "int"
	}
	return []token{{text, kind, numeral}}
}

// Tokens gives the kind and the text of each token, as ts_parse does.
func Tokens(text string) iter.Seq2[string, string] {
	return func(yield func(kind, text string) bool) {
		for _, t := range cut(text) {
			if t.text != "" && !yield(t.kind, t.text) {
				return
			}
		}
	}
}

// shortWord is how many bytes cut searches for the next space.
const shortWord = 64

// cut gives all tokens of a text, what stands between words too.
func cut(text string) []token {
	var out []token
	all := text
	for text != "" {
		size := 0
		word, _, isShort := strings.Cut(text[:min(len(text), shortWord)], " ")
		isShort = isShort || len(word) == len(text)
		for _, f := range forms() {
			if isShort && f.needs != "" && !strings.ContainsAny(word, f.needs) {
				continue // which takes far less time than the pattern
			}
			if at := f.FindStringIndex(text); at != nil && (f.inside || ends(text, at[1])) {
				size = at[1]
				out = append(out, f.make(text[:size])...)
				break
			}
		}
		if size == 0 {
			_, size = utf8.DecodeRuneInString(text)
			if n := len(out); n == 0 || out[n-1].role != blank || strings.Contains("<-+&/", text[:1]) {
				out = append(out, token{kind: "blank", role: blank})
			}
			last, at := &out[len(out)-1], len(all)-len(text)
			last.text = all[at-len(last.text) : at+size]
		}
		text = text[size:]
	}
	return out
}

// ends reports whether a token may end at a place: not inside of a word.
func ends(text string, at int) bool {
	before, _ := utf8.DecodeLastRuneInString(text[:at])
	after, _ := utf8.DecodeRuneInString(text[at:])
	inWord := func(c rune) bool { return unicode.IsLetter(c) || unicode.IsNumber(c) || unicode.IsMark(c) }
	return !inWord(before) || at == len(text) || !inWord(after)
}
