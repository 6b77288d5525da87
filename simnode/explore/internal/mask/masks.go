package mask

import (
	"cmp"
	"hash/fnv"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Masks is what is known about the values that vary. Create it with New.
type Masks struct {
	// Ranges are those of the sequences that were moved.
	Ranges []Range
	// Unmoved has the columns, as table.column, that may get ids from a counter that wasn't moved.
	Unmoved map[string]bool
	// Parents has the partitioned table of each partition.
	Parents map[string]string

	patterns  []string        // the arguments of Ignore
	unmatched map[string]bool // see IgnoreUnknown
	ignored   map[field]bool  // caches the answers of isIgnored
	data      record.Delta
	initial   map[string]bool // the tokens of data, once they are needed
	columns   map[string]*column
	// randomSlots has the slots whose numbers are not IDs, even if they lie in one of Ranges.
	randomSlots map[slot]bool
}

// column is what varies in one column.
type column struct {
	varies [id]bool // by kind
	// steady tells of each token that was seen whether two runs have always had it equally often.
	steady  map[string]bool
	numbers map[place]*variable
	// scattered is set if its times differ by hours.
	scattered bool
}

// place is where a number stands: in a text of some skeleton, after so many other numbers and IDs.
type place struct {
	column   string
	skeleton uint64 // a hash, because a long text has many numbers
	index    int
}

// New returns masks that hide only what is ignored: see Ignore. data is
// what each run begins with; its times and ids are never hidden.
func New(data record.Delta, ignored []string) *Masks {
	return &Masks{
		data: data, patterns: slices.Clone(ignored), unmatched: map[string]bool{}, ignored: map[field]bool{},
		columns: map[string]*column{}, randomSlots: map[slot]bool{},
	}
}

// Varies reports whether the times or numbers of a table.column have differed between two runs of one plan.
func (m *Masks) Varies(name string) bool {
	c := m.columns[name]
	return c != nil && (c.varies[instant] || len(c.numbers) > 0)
}

// Definition returns the type, constraints and default of a table.column of the initial schema, or "".
func (m *Masks) Definition(name string) string {
	for _, row := range m.data {
		if column, definition, ok := row.Defines(); ok && column == name {
			return definition
		}
	}
	return ""
}

// Outcome is what a run has left.
type Outcome struct {
	// Began is when the run began.
	Began time.Time
	Rows  record.Delta
	// Commits are those that have led to Rows. nil means one commit.
	Commits []record.Commit
	// Results has the results that count, by the number of the copy.
	Results map[int]string
}

// resultColumn stands for the lines of all results.
const resultColumn = "the result"

// Learn compares two runs of one plan, and hides from now on the tokens that differ between them.
// It learns nothing from a table in which they have left different numbers of rows.
func (m *Masks) Learn(a, b *record.Run) {
	m.learnValues(a, b)
	m.learnChanges(a, b, false)
}

// LearnResults is Learn for two runs with a fault, whose rows may differ by where it has struck. Of
// their rows it learns only that the change of a hidden amount varies.
func (m *Masks) LearnResults(a, b *record.Run) {
	m.learnValues(&record.Run{Began: a.Began, Copies: a.Copies}, &record.Run{Began: b.Began, Copies: b.Copies})
	m.learnChanges(a, b, true)
}

func (m *Masks) learnValues(a, b *record.Run) {
	first, second := m.written(a), m.written(b)
	for name, writes := range first {
		values, others, ok := writes.comparedWith(second[name])
		differ := !slices.Equal(values, others)
		if !ok || !differ && m.columns[name] == nil {
			continue
		}
		m.learnSlots(name, values, others)
		c := cmp.Or(m.columns[name], &column{steady: map[string]bool{}, numbers: map[place]*variable{}})
		m.columns[name] = c
		c.learnTokens(m.tokensOfEach(name, values), m.tokensOfEach(name, others))
		if differ {
			c.scattered = c.scattered || !slices.Equal(hoursOf(values, a.Began), hoursOf(others, b.Began))
			m.learnNumbers(name, values, others, a.Began, b.Began)
		}
	}
}

func columnName(t *hook.Table, i int) string { return t.Name + "." + t.Columns[i].Name }

// fieldOf is the inverse of columnName.
func fieldOf(name string) field {
	i := strings.LastIndexByte(name, '.')
	if i < 0 {
		return field{table: name}
	}
	return field{name[:i], name[i+1:]}
}

func (m *Masks) tokensOfEach(name string, values []string) [][]token {
	tokens := make([][]token, len(values))
	for i, value := range values {
		tokens[i] = m.tokens(name, value)
	}
	return tokens
}

// learnTokens compares the tokens of the column's values in two runs.
func (c *column) learnTokens(a, b [][]token) {
	first, second := countTokens(a), countTokens(b)
	all := maps.Clone(first)
	maps.Copy(all, second)
	for t := range all {
		if first[t] != second[t] {
			c.varies[t.kind], c.steady[t.text] = c.varies[t.kind] || t.kind != instant, false
		} else if _, seen := c.steady[t.text]; !seen {
			c.steady[t.text] = true
		}
	}
	// Instants come last, because the words that vary decide which durations are parts of words.
	c.varies[instant] = c.varies[instant] || slices.ContainsFunc(slices.Concat(a, b), c.hasVaryingInstant)
}

func countTokens(values [][]token) map[token]int {
	counts := map[token]int{}
	for _, t := range slices.Concat(values...) {
		if t.kind != other && t.kind != id {
			counts[t]++
		}
	}
	return counts
}

// hasVaryingInstant ignores the durations that are parts of random words.
func (c *column) hasVaryingInstant(tokens []token) bool {
	pieces := make([]piece, len(tokens))
	for i, t := range tokens {
		pieces[i].token = t
		if (t.kind == word || t.kind == number) && c.varies[word] && !c.steady[t.text] {
			pieces[i].hidden, pieces[i].kind = true, word
		}
	}
	c.hideWordParts(pieces)
	return slices.ContainsFunc(pieces, func(p piece) bool { return p.kind == instant && !c.steady[p.text] })
}

// learnNumbers needs the words that vary to be hidden, so that the skeletons are the same in each run.
func (m *Masks) learnNumbers(name string, a, b []string, aBegan, bBegan time.Time) {
	c, first, second := m.columns[name], m.numbersOf(name, a), m.numbersOf(name, b)
	for _, value := range a {
		pieces := m.pieces(name, value, false)
		for i, p := range pieces {
			if c.numbers[p.at] == nil && len(first[p.at]) == len(second[p.at]) && !slices.Equal(first[p.at], second[p.at]) {
				c.numbers[p.at] = m.newVariable(name, pieces, i)
			}
		}
	}
	for at, v := range c.numbers {
		if len(first[at]) > 0 && len(second[at]) > 0 {
			v.observe(aBegan, first[at])
			v.observe(bBegan, second[at])
		}
	}
}

// numbersOf returns the numbers of some values, sorted, by their place.
func (m *Masks) numbersOf(name string, values []string) map[place][]string {
	numbers := map[place][]string{}
	for _, v := range values {
		for _, p := range m.pieces(name, v, false) {
			if p.kind == number {
				numbers[p.at] = append(numbers[p.at], p.text)
			}
		}
	}
	for _, list := range numbers {
		slices.Sort(list)
	}
	return numbers
}

// piece is a token with what the masks make of it.
type piece struct {
	token
	hidden   bool
	unlinked bool   // see line.unlink
	at       place  // of a number
	hours    int    // of a hidden time: see hoursAfter
	change   string // of a hidden amount: see Masks.changes
}

// glue is what joins the parts of a random word in base64 and its kin.
const glue = "-_+/=.$"

// pieces splits a value and hides what varies. With anyTime the initial data's times are hidden too.
func (m *Masks) pieces(name, value string, anyTime bool) []piece {
	c := m.columns[name]
	var pieces []piece
	for _, t := range m.tokens(name, value) {
		p := piece{token: t, hidden: t.kind == id}
		switch {
		case name == resultColumn && t.isDuration() && strings.HasSuffix(t.text, "s"): // it may be 0s in each clean run
			p.hidden = true
		case c == nil, t.kind == other, t.kind == id:
		case t.kind == instant && c.varies[instant]:
			// Times in whole seconds may be equal in two runs by chance.
			p.hidden = anyTime || !m.isInitial(t.text)
		case t.kind == uuid:
			p.hidden = c.varies[uuid] && !c.steady[t.text] && !m.isInitial(t.text)
		case c.varies[word] && !c.steady[t.text] && (len(t.text) < 8 || !m.isInitial(t.text)):
			p.hidden, p.kind = true, word // a random word may be all digits
		}
		pieces = append(pieces, p)
	}
	if c != nil && c.varies[word] {
		c.hideWordParts(pieces)
		hideEncodedData(pieces)
		pieces = joinWords(pieces)
	}
	placeNumbers(name, pieces)
	for i := range pieces {
		pieces[i].hidden = pieces[i].hidden || c != nil && pieces[i].kind == number && c.numbers[pieces[i].at] != nil
	}
	return pieces
}

func (p piece) isRandomWord() bool { return p.hidden && p.kind == word }

// hideWordParts hides the parts of random words that look like durations, such as 8h in "Tgt/8h+ry".
// A duration that is the same in each run stays visible.
func (c *column) hideWordParts(pieces []piece) {
	joins := func(separator, neighbor int) bool {
		return neighbor >= 0 && neighbor < len(pieces) && pieces[neighbor].isRandomWord() &&
			strings.Trim(pieces[separator].text, glue) == ""
	}
	for i, p := range pieces {
		if p.isDuration() && (p.hidden || !c.steady[p.text]) && (joins(i-1, i-2) || joins(i+1, i+2)) {
			pieces[i].hidden, pieces[i].kind = true, word
		}
	}
}

// minEncodedLength exceeds that of a hash with a prefix, such as the name of a state.
const minEncodedLength = 90

// hideEncodedData hides all of a long text in base64url if a part of it varies. Other parts, such as the
// header of compressed data, may be equal in two runs by chance.
func hideEncodedData(pieces []piece) {
	for start, end := 0, 0; start < len(pieces); start = end + 1 {
		length := 0
		for end = start; end < len(pieces) && (pieces[end].kind != other || strings.Trim(pieces[end].text, "-_") == ""); end++ {
			length += len(pieces[end].text)
		}
		if length < minEncodedLength || !slices.ContainsFunc(pieces[start:end], piece.isRandomWord) {
			continue
		}
		for i := start; i < end; i++ {
			if pieces[i].kind != other {
				pieces[i].hidden, pieces[i].kind, pieces[i].sequence = true, word, 0
			}
		}
	}
}

// joinWords makes one piece of hidden words with glue between them, and drops the glue around it.
func joinWords(pieces []piece) (joined []piece) {
	random := func(i int) bool { return i >= 0 && i < len(pieces) && pieces[i].isRandomWord() }
	for i, p := range pieces {
		if p.kind == other && random(i-1) {
			p.text = strings.TrimLeft(p.text, glue)
		}
		if p.kind == other && random(i+1) {
			p.text = strings.TrimRight(p.text, glue)
		}
		switch last := len(joined) - 1; {
		case p.text == "":
		case random(i) && last >= 0 && joined[last].isRandomWord():
			joined[last].text += p.text
		default:
			joined = append(joined, p)
		}
	}
	return joined
}

func placeNumbers(name string, pieces []piece) {
	var skeleton strings.Builder
	for _, p := range pieces {
		if p.hidden || p.kind != word && p.kind != other {
			skeleton.WriteByte(0)
		} else {
			skeleton.WriteString(p.text)
		}
	}
	hash, index := fnv.New64a(), 0
	_, _ = hash.Write([]byte(skeleton.String()))
	for i := range pieces {
		switch pieces[i].kind {
		case number:
			pieces[i].at = place{name, hash.Sum64(), index}
			index++
		case id: // it was a number before its sequence was moved
			index++
		}
	}
}

func (m *Masks) isInitial(text string) bool {
	if m.initial == nil {
		m.initial = map[string]bool{}
		for _, row := range m.data {
			for _, v := range row.Values {
				m.noteInitial(v.Text)
			}
		}
	}
	return m.initial[text]
}

func (m *Masks) noteInitial(value string) {
	for _, t := range scan(value) {
		if len(t.text) >= 8 {
			m.initial[t.text] = true
		}
	}
}

// A time that varies is hidden but for its distance from the run's beginning, in hours. So a
// subscription that was extended twice still shows.

// hoursAfter is 0 for what is no date with a time. It ignores the zone, which is the same in each run.
func hoursAfter(text string, began time.Time) int {
	if len(text) < len(time.DateTime) {
		return 0
	}
	t, err := time.Parse(time.DateTime, strings.NewReplacer("T", " ", "/", "-").Replace(text[:len(time.DateTime)]))
	if err != nil {
		return 0
	}
	// The limit between two hours lies where no program puts a deadline.
	const shift = 7*60 + 13
	return int(math.Floor(float64(t.Unix()-began.Unix()+shift) / 3600))
}

// hoursOf returns hoursAfter for each time in some values, sorted.
func hoursOf(values []string, began time.Time) (hours []int) {
	for _, v := range values {
		for _, t := range scan(v) {
			if t.kind == instant {
				hours = append(hours, hoursAfter(t.text, began))
			}
		}
	}
	slices.Sort(hours)
	return hours
}

// date gives the hidden times of a value their hours, where those are steady.
func (m *Masks) date(name string, pieces []piece, began time.Time) []piece {
	if c := m.columns[name]; c != nil && !c.scattered {
		for i, p := range pieces {
			if p.hidden && p.kind == instant {
				pieces[i].hours = hoursAfter(p.text, began)
			}
		}
	}
	return pieces
}
