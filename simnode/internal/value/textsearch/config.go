package textsearch

import (
	"regexp"
	"strings"
	"unicode"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/danish"
	"github.com/blevesearch/snowballstem/dutch"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/finnish"
	"github.com/blevesearch/snowballstem/french"
	"github.com/blevesearch/snowballstem/german"
	"github.com/blevesearch/snowballstem/hungarian"
	"github.com/blevesearch/snowballstem/italian"
	"github.com/blevesearch/snowballstem/norwegian"
	"github.com/blevesearch/snowballstem/portuguese"
	"github.com/blevesearch/snowballstem/russian"
	"github.com/blevesearch/snowballstem/spanish"
	"github.com/blevesearch/snowballstem/swedish"
)

// Config is a text search configuration. It has the dictionaries that are asked in turn, by the
// kinds of tokens as ts_token_type names them.
type Config map[string][]Dictionary

// stemmers has the languages.
var stemmers = map[string]func(*snowballstem.Env) bool{
	"danish":     danish.Stem,
	"dutch":      dutch.Stem,
	"english":    english.Stem,
	"finnish":    finnish.Stem,
	"french":     stemFrench,
	"german":     german.Stem,
	"hungarian":  hungarian.Stem,
	"italian":    italian.Stem,
	"norwegian":  norwegian.Stem,
	"portuguese": portuguese.Stem,
	"russian":    russian.Stem,
	"spanish":    spanish.Stem,
	"swedish":    swedish.Stem,
}

// Vector is to_tsvector. A position stays free between texts, so that no phrase spans two.
func (c Config) Vector(texts ...string) (*Vector, error) {
	var list []Lexeme
	at := 0
	for _, text := range texts {
		before := len(list)
		for _, t := range cut(text) {
			word, known := c.lexeme(t)
			if known {
				at++
			}
			if word != "" {
				list = append(list, Lexeme{Word: word, Positions: []Position{{At: uint16(min(at, maxPosition))}}})
			}
		}
		if len(list) > before {
			at++
		}
	}
	return NewVector(list).Checked()
}

// words makes the node of a text: its words, joined by an operator. Phrase keeps how far
// they stand apart.
func (c Config) words(text string, op Op, weights uint8, prefix bool) *Node {
	var out *Node
	for _, t := range cut(text) {
		word, known := c.lexeme(t)
		if !known {
			continue
		}
		n := &Node{Word: word, Weights: weights, Prefix: prefix, stop: word == ""}
		if out == nil {
			out = n
			continue
		}
		out = &Node{Op: op, Left: out, Right: n}
		if op == Phrase {
			out.Distance = 1
		}
	}
	if out == nil {
		return &Node{stop: true}
	}
	return out
}

// Query is to_tsquery. An empty result has lost all its words.
func (c Config) Query(text string) (*Query, error) {
	q, err := parseQuery(text, func(word string, weights uint8, prefix bool) *Node {
		return c.words(word, Phrase, weights, prefix)
	})
	if err != nil {
		return nil, err
	}
	return cleaned(q.Root).Checked(text)
}

// Plain is plainto_tsquery, and with op Phrase phraseto_tsquery.
func (c Config) Plain(text string, op Op) *Query { return cleaned(c.words(text, op, 0, false)) }

// ignored are the signs of to_tsquery, which only end a word in a web search.
const ignored = "!&|()<"

// Web is websearch_to_tsquery: phrases in quotes, "or", and - for not.
func (c Config) Web(text string) *Query {
	var any, all *Node
	join := func(op Op, left, right *Node) *Node {
		if left == nil {
			return right
		}
		return &Node{Op: op, Left: left, Right: right}
	}
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		if rest, ok := cutOr(strings.TrimLeft(text, " "+ignored)); ok && all != nil {
			any, all, text = join(Or, any, all), nil, rest
			continue
		}
		rest := strings.TrimLeftFunc(text, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("-"+ignored, r) })
		negations := min(strings.Count(text[:len(text)-len(rest)], "-"), maxOperators)
		text = rest
		var n *Node
		if phrase, ok := strings.CutPrefix(text, `"`); ok {
			phrase, text, _ = strings.Cut(phrase, `"`)
			n = c.words(phrase, Phrase, 0, false)
		} else {
			text = strings.TrimPrefix(text, ":") // it ends a word, but may begin one
			end := strings.IndexFunc(text, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`":`+ignored, r) })
			if end < 0 {
				end = len(text)
			}
			n, text = c.words(text[:end], Phrase, 0, false), text[end:]
		}
		for range negations {
			n = &Node{Op: Not, Right: n}
		}
		all = join(And, all, n)
	}
	if all != nil {
		any = join(Or, any, all)
	}
	return cleaned(any)
}

// cutOr cuts the word "or" off, if another one follows.
func cutOr(text string) (rest string, ok bool) {
	if len(text) < 3 || !strings.EqualFold(text[:2], "or") || !unicode.IsSpace(rune(text[2])) {
		return text, false
	}
	return text[3:], true
}

func cleaned(n *Node) *Query {
	if n == nil {
		return &Query{}
	}
	n, _, _ = n.clean()
	return &Query{n}
}

// clean takes the stop words out. before and after are by how much the distances of a
// phrase around grow.
func (n *Node) clean() (out *Node, before, after int) {
	switch n.Op {
	case Word:
		if n.stop {
			return nil, 0, 0
		}
		return n, 0, 0
	case Not:
		right, before, after := n.Right.clean()
		if right == nil {
			return nil, before, after
		}
		return &Node{Op: Not, Right: right}, before, after
	}
	left, leftBefore, leftAfter := n.Left.clean()
	right, rightBefore, rightAfter := n.Right.clean()
	phrase := n.Op == Phrase
	switch {
	case left == nil && right == nil:
		if phrase {
			all := leftBefore + n.Distance + rightBefore
			return nil, all, all
		}
		all := max(leftBefore, rightBefore)
		return nil, all, all
	case left == nil && phrase:
		return right, leftBefore + n.Distance + rightBefore, rightAfter
	case left == nil:
		return right, rightBefore, rightAfter
	case right == nil && phrase:
		return left, leftBefore, leftAfter + n.Distance + rightAfter
	case right == nil:
		return left, leftBefore, leftAfter
	case phrase:
		return &Node{Op: Phrase, Left: left, Right: right, Distance: n.Distance + leftAfter + rightBefore}, leftBefore, rightAfter
	}
	return &Node{Op: n.Op, Left: left, Right: right}, 0, 0
}

// verbAfterDiaeresis matches endings that would be those of verbs if they began with a plain i.
var verbAfterDiaeresis = regexp.MustCompile(`Hi((es?|t|s|ss.*|r.*)?)$`)

// stemFrench adds a rule of Snowball 2, which PostgreSQL has, to the library's older stemmer: a
// diaeresis counts as a consonant, written H, before the plain vowel.
func stemFrench(env *snowballstem.Env) bool {
	word := strings.ReplaceAll(strings.ReplaceAll(env.Current(), "ë", "He"), "ï", "Hi")
	env.SetCurrent(verbAfterDiaeresis.ReplaceAllString(word, "Hï$1"))
	ok := french.Stem(env)
	env.SetCurrent(strings.NewReplacer("He", "ë", "Hi", "ï", "H", "").Replace(env.Current()))
	return ok
}
