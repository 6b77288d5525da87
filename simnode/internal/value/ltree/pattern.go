package ltree

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// word is a label in a query, with its marks: % for parts between underscores, @ for any case,
// * for a prefix.
type word struct{ label, marks string }

func (r *reader) word() word {
	w := word{label: r.label()}
	marks := r.run(func(c rune) bool { return strings.ContainsRune("%@*", c) })
	for _, c := range "%@*" {
		if strings.ContainsRune(marks, c) {
			w.marks += string(c)
		}
	}
	return w
}

func (w word) matches(label string) bool {
	parts := func(s string) []string {
		if strings.Contains(w.marks, "@") {
			s = strings.ToLower(s)
		}
		return strings.FieldsFunc(s, func(c rune) bool { return c == '_' && strings.Contains(w.marks, "%") })
	}
	for _, want := range parts(w.label) {
		fits := func(s string) bool { return s == want || strings.Contains(w.marks, "*") && strings.HasPrefix(s, want) }
		if !slices.ContainsFunc(parts(label), fits) {
			return false
		}
	}
	return true
}

// Query is an lquery or an ltxtquery. It is never changed once made.
type Query struct {
	oid    uint32
	text   string  // as PostgreSQL writes it
	levels []level // of an lquery
	search *term   // of an ltxtquery
}

// Type implements types.Value.
func (q *Query) Type() uint32 { return q.oid }

// AppendText implements types.Value.
func (q *Query) AppendText(buf []byte, _ *time.Location) []byte { return append(buf, q.text...) }

// AppendBinary implements types.Value.
func (q *Query) AppendBinary(buf []byte) []byte { return append(append(buf, version), q.text...) }

// Compare implements types.Value. The types have no order; this one is by the text.
func (q *Query) Compare(other any) int { return cmp.Compare(q.text, other.(*Query).text) }

// AppendKey implements types.Value.
func (q *Query) AppendKey(buf []byte) []byte { return append(append(buf, q.text...), 0) }

// Matches reports whether a path satisfies the query.
func (q *Query) Matches(p Path) bool {
	labels := p.Labels()
	if q.search != nil {
		return q.search.holds(labels)
	}
	reached := make([]bool, len(labels)+1) // the levels so far can take that many labels
	reached[0] = true
	for _, l := range q.levels {
		next := make([]bool, len(reached))
		for from, ok := range reached {
			for n := 0; ok && n <= l.most; n++ {
				next[from+n] = next[from+n] || n >= l.least
				ok = from+n < len(labels) && l.matches(labels[from+n])
			}
		}
		reached = next
	}
	return reached[len(labels)]
}

// Beginning gives a path that all matches of an lquery are within.
func (q *Query) Beginning() Path {
	var labels []string
	for _, l := range q.levels {
		if l.not || l.counted || len(l.words) != 1 || l.words[0].marks != "" {
			break
		}
		labels = append(labels, l.words[0].label)
	}
	return Join(labels)
}

// level is what stands between the dots of an lquery. A star has no words.
type level struct {
	words        []word
	not, counted bool
	least, most  int
}

func (l level) matches(label string) bool {
	return l.words == nil || l.not != slices.ContainsFunc(l.words, func(w word) bool { return w.matches(label) })
}

func (l level) text() string {
	var words []string
	for _, w := range l.words {
		words = append(words, w.label+w.marks)
	}
	out := cmp.Or(strings.Join(words, "|"), "*")
	if l.not {
		out = "!" + out
	}
	least, most := strconv.Itoa(l.least), strconv.Itoa(l.most)
	switch {
	case !l.counted, l.words == nil && l.least == 0 && l.most == maxLevels:
		return out
	case l.least == l.most:
		return out + "{" + least + "}"
	case l.least == 0:
		least = ""
	}
	if l.most == maxLevels {
		most = ""
	}
	return out + "{" + least + "," + most + "}"
}

// ParsePattern reads an lquery.
func ParsePattern(s string) (*Query, error) {
	r, q := &reader{kind: "lquery", text: s, rest: s}, &Query{oid: PatternOID}
	var texts []string
	for more := true; more; more = r.take(".") {
		l := r.level()
		q.levels, texts = append(q.levels, l), append(texts, l.text())
	}
	q.text = strings.Join(texts, ".")
	return q, r.end()
}

func (r *reader) level() level {
	l := level{most: maxLevels}
	if !r.take("*") {
		l = level{not: r.take("!"), least: 1, most: 1}
		for more := true; more; more = r.take("|") {
			l.words = append(l.words, r.word())
		}
	}
	if l.counted = r.take("{"); !l.counted {
		return l
	}
	l.most = r.limit("low", -1)
	l.least = max(l.most, 0)
	if r.take(",") {
		l.most = r.limit("high", maxLevels)
	}
	at := r.position() - len(strconv.Itoa(l.most))
	if l.most < 0 || !r.take("}") {
		r.wrong()
	} else if l.least > l.most {
		r.fail(sqlerr.New("42601", "lquery syntax error").
			WithDetail("Low limit (%d) is greater than high limit (%d), at character %d.", l.least, l.most, at))
	}
	return l
}

func (r *reader) limit(which string, absent int) int {
	digits := r.run(func(c rune) bool { return c >= '0' && c <= '9' })
	if digits == "" {
		return absent
	}
	n, err := strconv.Atoi(digits)
	if err != nil || n > maxLevels {
		r.fail(sqlerr.New("54000", "lquery syntax error").WithDetail("The %s limit (%s) exceeds the maximum allowed (%d).", which, digits, maxLevels))
	}
	return n
}
