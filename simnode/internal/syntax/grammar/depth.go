package grammar

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// The grammar walks its tree by recursion on a stack of fixed size, and a tree
// that is too deep ends the process (or breaks the WebAssembly module for good).
// So the depth is bounded before the grammar sees a text, by an estimate that is
// never too low: the weights of what can add a level, summed over the expression
// that a place in the text lies in and all those around it.
const (
	maxDepth     = 4000
	weightNested = 4 // parentheses, CASE
	weightChain  = 2 // operators and the like: a + b + c is a tree as deep as long
	weightSet    = 1 // UNION and the like, whose operands have no node around them

	// maxFlatBytes is the longest text that cannot reach maxDepth.
	maxFlatBytes = maxDepth / weightNested
)

// chainWords make chains of expressions; setWords and JOIN of queries and tables, which
// go on over commas.
var (
	chainWords = " not is isnull notnull collate at in like ilike similar between overlaps operator "
	setWords   = " union intersect except "
	// breakWords end a chain: what stands after them is no deeper for what stood
	// before. AND and OR make one flat list.
	breakWords = " and or when then else "
)

// level is one pair of parentheses, or CASE and END.
type level struct{ chain, unions int }

// depthMeter reads a text once.
type depthMeter struct {
	skipper
	levels []level
	sum    int // weight of all levels
}

// checkDepth is nil, or 54001 for a text that may be nested too deeply.
func checkDepth(text string) error {
	if len(text) <= maxFlatBytes {
		return nil
	}
	m := depthMeter{text: text, levels: make([]level, 1, 16)}
	for m.at < len(text) {
		m.token()
		if m.sum > maxDepth {
			return sqlerr.New("54001", "stack depth limit exceeded").
				WithHint("The simulated cluster takes about %d levels of parentheses, and chains of about %d operators.", maxDepth/weightNested, maxDepth/weightChain)
		}
	}
	return nil
}

func (m *depthMeter) token() {
	c := m.text[m.at]
	rest := m.text[m.at:]
	switch {
	case strings.HasPrefix(rest, "--"):
		m.skipPast("\n", 2)
	case strings.HasPrefix(rest, "/*"):
		m.comment()
	case c == '\'':
		m.quoted('\'', m.afterE())
	case c == '"':
		m.quoted('"', false)
	case c == '$':
		m.dollar()
	case isWordByte(c):
		m.word()
	case strings.IndexByte("+-*/<>=~!@#%^&|`?:[", c) >= 0:
		m.operator()
	default:
		m.at++
		m.punctuation(c)
	}
}

func (m *depthMeter) punctuation(c byte) {
	switch c {
	case '(':
		m.open()
	case ')':
		m.shut()
	case ',':
		m.breakChain()
	case ';':
		m.levels, m.sum = m.levels[:1], 0
		m.levels[0] = level{}
	}
}

func (m *depthMeter) top() *level { return &m.levels[len(m.levels)-1] }

func (m *depthMeter) open() {
	m.levels = append(m.levels, level{})
	m.sum += weightNested
}

func (m *depthMeter) shut() {
	if len(m.levels) > 1 {
		t := m.top()
		m.sum -= t.chain + t.unions + weightNested
		m.levels = m.levels[:len(m.levels)-1]
	}
}

func (m *depthMeter) breakChain() {
	m.sum -= m.top().chain
	m.top().chain = 0
}

func (m *depthMeter) operator() {
	m.at++
	for m.at < len(m.text) && strings.IndexByte("<>=~!@#%^&|`?:", m.text[m.at]) >= 0 {
		m.at++
	}
	m.top().chain += weightChain
	m.sum += weightChain
}

func (m *depthMeter) word() {
	start := m.at
	for m.at < len(m.text) && (isWordByte(m.text[m.at]) || m.text[m.at] == '$') {
		m.at++
	}
	if m.at-start > len("intersect") {
		return
	}
	word := " " + strings.ToLower(m.text[start:m.at]) + " "
	switch {
	case strings.Contains(chainWords, word):
		m.top().chain += weightChain
		m.sum += weightChain
	case strings.Contains(setWords, word):
		m.breakChain()
		m.top().unions += weightSet
		m.sum += weightSet
	case word == " join ":
		m.top().unions += weightChain
		m.sum += weightChain
	case strings.Contains(breakWords, word):
		m.breakChain()
	case word == " case ":
		m.open()
	case word == " end ":
		m.shut()
	}
}
