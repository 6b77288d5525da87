package textsearch

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// scanner reads the text of a tsvector or tsquery.
type scanner struct {
	whole string
	pos   int
	what  string // the type's name
	ends  string // characters that end a word without quotes
}

func (s *scanner) wrong() error {
	return sqlerr.New("42601", "syntax error in %s: \"%s\"", s.what, s.whole)
}

func (s *scanner) more() bool { return s.pos < len(s.whole) }

func (s *scanner) blanks() {
	for s.more() {
		c, size := utf8.DecodeRuneInString(s.whole[s.pos:])
		if !unicode.IsSpace(c) {
			return
		}
		s.pos += size
	}
}

func (s *scanner) skip(c byte) bool {
	if s.more() && s.whole[s.pos] == c {
		s.pos++
		return true
	}
	return false
}

// word reads a word, perhaps in quotes.
func (s *scanner) word() (string, error) {
	var out strings.Builder
	quoted := s.skip('\'')
	for s.more() {
		c, size := utf8.DecodeRuneInString(s.whole[s.pos:])
		switch {
		case c == '\\':
			s.pos++
			if !s.more() {
				return "", s.wrong()
			}
			c, size = utf8.DecodeRuneInString(s.whole[s.pos:])
		case quoted && c == '\'':
			s.pos++
			if !s.skip('\'') {
				if out.Len() == 0 {
					return "", s.wrong()
				}
				return out.String(), nil
			}
			out.WriteByte('\'')
			continue
		case !quoted && (unicode.IsSpace(c) || strings.ContainsRune(s.ends, c)):
			return out.String(), nil
		}
		out.WriteRune(c)
		s.pos += size
	}
	if quoted {
		return "", s.wrong()
	}
	return out.String(), nil
}

func (s *scanner) number() (n int, ok bool) {
	for s.more() && s.whole[s.pos] >= '0' && s.whole[s.pos] <= '9' {
		n, ok = min(n*10+int(s.whole[s.pos]-'0'), 1<<20), true
		s.pos++
	}
	return n, ok
}

// ParseVector reads a tsvector.
func ParseVector(text string) (*Vector, error) {
	s := &scanner{whole: text, what: "tsvector", ends: ":"}
	var list []Lexeme
	for s.blanks(); s.more(); s.blanks() {
		word, err := s.word()
		if err != nil {
			return nil, err
		}
		if word == "" {
			return nil, s.wrong()
		}
		l := Lexeme{Word: word}
		if s.skip(':') {
			if l.Positions, err = s.positions(); err != nil {
				return nil, err
			}
		}
		list = append(list, l)
	}
	return NewVector(list).Checked()
}

func (s *scanner) positions() ([]Position, error) {
	var out []Position
	for {
		n, ok := s.number()
		if !ok {
			return nil, s.wrong()
		}
		if n == 0 {
			return nil, sqlerr.New("42601", "wrong position info in tsvector: \"%s\"", s.whole)
		}
		p := Position{At: uint16(min(n, maxPosition))}
		if s.more() {
			if c := s.whole[s.pos]; c == '*' {
				p.Weight = 3
				s.pos++
			} else if w, err := WeightOf(c); err == nil {
				p.Weight = w
				s.pos++
			}
		}
		out = append(out, p)
		if !s.skip(',') {
			break
		}
	}
	if s.more() {
		if c, _ := utf8.DecodeRuneInString(s.whole[s.pos:]); !unicode.IsSpace(c) {
			return nil, s.wrong()
		}
	}
	return out, nil
}
