package trigram

import (
	"strings"
	"unicode"
)

// Trigram is three characters of a word that has two spaces before it and one behind it.
type Trigram [3]rune

func (t Trigram) beginsWord() bool { return t[1] == ' ' }

func (t Trigram) endsWord() bool { return t[2] == ' ' }

// Of gives the trigrams of a text in their order.
func Of(s string) []Trigram { return OfPart(s, true, true) }

// OfPart gives the trigrams that every text has of which s is a part. first and last say that s is
// at the beginning or at the end of the text; otherwise a word may go on there.
func OfPart(s string, first, last bool) []Trigram {
	s = strings.ToLower(s)
	if first {
		s = " " + s
	}
	if last {
		s += " "
	}
	var out []Trigram
	var window []rune // the latest characters of the word, with the spaces before it
	for _, r := range s {
		inWord := unicode.IsLetter(r) || unicode.IsDigit(r)
		if !inWord {
			r = ' '
		}
		if len(window) >= 2 && (inWord || window[len(window)-1] != ' ') {
			out = append(out, Trigram{window[len(window)-2], window[len(window)-1], r})
		}
		if window = append(window, r); !inWord {
			window = append(window[:0], ' ', ' ')
		}
	}
	return out
}

// Set gives the different trigrams of a text.
func Set(s string) map[Trigram]bool {
	out := map[Trigram]bool{}
	for _, t := range Of(s) {
		out[t] = true
	}
	return out
}
