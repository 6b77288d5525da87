package types

import (
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Dim is one dimension of an array.
type Dim struct{ Length, Lower int32 }

// MaxDims is PostgreSQL's MAXDIM.
const MaxDims = 6

// arrayReader reads array_in's form: first its shape, then its elements, so that a wrong
// brace is found before a wrong element.
type arrayReader struct {
	text      string
	at        int
	delimiter byte
	dims      []Dim
	// lengths are those of the levels at each depth.
	lengths map[int]int32
}

// newArrayReader reads a text in which delimiter stands between the elements.
func newArrayReader(text string, delimiter byte) *arrayReader {
	return &arrayReader{text: text, delimiter: delimiter}
}

// Dims checks the whole text and gives the dimensions. Call it once, before Items.
func (r *arrayReader) Dims() ([]Dim, error) {
	given, err := r.bounds()
	if err != nil {
		return nil, err
	}
	if r.peek() != '{' {
		if given != nil {
			return nil, r.malformed("Array contents must start with \"{\".")
		}
		return nil, r.malformed("Array value must start with \"{\" or dimension information.")
	}
	if err := r.shape(); err != nil {
		return nil, err
	}
	if given != nil {
		same := func(a, b Dim) bool { return a.Length == b.Length }
		if !slices.EqualFunc(given, r.dims, same) {
			return nil, r.malformed("Specified array dimensions do not match array contents.")
		}
		r.dims = given
	}
	return r.dims, nil
}

func isArraySpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

func (r *arrayReader) malformed(detail string, args ...any) error {
	return sqlerr.New("22P02", "malformed array literal: \"%s\"", r.text).WithDetail(detail, args...)
}

func (r *arrayReader) peek() byte {
	if r.at < len(r.text) {
		return r.text[r.at]
	}
	return 0
}

func (r *arrayReader) space() {
	for r.at < len(r.text) && isArraySpace(r.text[r.at]) {
		r.at++
	}
}

// number reads the digits and signs of a bound. ok is false if there are none.
func (r *arrayReader) number() (n int32, ok bool) {
	from := r.at
	for r.at < len(r.text) && strings.IndexByte("0123456789+-", r.text[r.at]) >= 0 {
		r.at++
	}
	d, err := strconv.ParseInt(r.text[from:r.at], 10, 32)
	if err == nil {
		n = int32(d)
	}
	return n, r.at > from
}

// bounds reads [1:2][3:4]=, nil if there is none.
func (r *arrayReader) bounds() ([]Dim, error) {
	var out []Dim
	for r.space(); r.peek() == '['; r.space() {
		if r.at++; len(out) == MaxDims {
			return nil, tooManyDims(len(out) + 1)
		}
		high, ok := r.number()
		low := int32(1)
		if !ok {
			return nil, r.malformed("\"[\" must introduce explicitly-specified array dimensions.")
		}
		if r.peek() == ':' {
			r.at++
			low = high
			if high, ok = r.number(); !ok {
				return nil, r.malformed("Missing array dimension value.")
			}
		}
		if r.peek() != ']' {
			return nil, r.malformed("Missing \"]\" after array dimensions.")
		}
		if r.at++; high < low {
			return nil, sqlerr.New("2202E", "upper bound cannot be less than lower bound")
		}
		out = append(out, Dim{high - low + 1, low})
	}
	if out == nil {
		return nil, nil
	}
	if r.peek() != '=' {
		return nil, r.malformed("Missing \"=\" after array dimensions.")
	}
	r.at++
	r.space()
	return out, nil
}

// tooManyDims is the error for an array of n dimensions, more than MaxDims.
func tooManyDims(n int) error {
	return sqlerr.New("54000", "number of array dimensions (%d) exceeds the maximum allowed (%d)", n, MaxDims)
}

// arrayPart is what stands before a character of an array's text, spaces aside.
type arrayPart string

// The parts. None at the beginning.
const (
	partOpen       arrayPart = "{"
	partWord       arrayPart = "word" // an element without quotes, perhaps not at its end
	partQuoted     arrayPart = "quoted"
	partComma      arrayPart = ","
	partClose      arrayPart = "}"
	partLevelComma arrayPart = "},"
)

// shape counts the dimensions, from the first brace to the end of the text.
func (r *arrayReader) shape() error {
	var counts [MaxDims]int32
	before, depth, leaves := arrayPart(""), 0, 0
	after := func(parts ...arrayPart) bool { return slices.Contains(parts, before) }
	for i := r.at; i < len(r.text); i++ {
		c := r.text[i]
		switch {
		case isArraySpace(c):
		case c == '{':
			switch {
			case !after("", partOpen, partLevelComma):
				return r.malformed("Unexpected \"{\" character.")
			case depth == MaxDims:
				return tooManyDims(depth + 1)
			}
			counts[depth] = 0
			before, depth = partOpen, depth+1
		case c == '}':
			if !after(partWord, partQuoted, partClose) && (depth != 1 || before != partOpen) {
				return r.malformed("Unexpected \"}\" character.")
			}
			before, depth = partClose, depth-1
			if err := r.closeLevel(depth, counts[depth]); err != nil {
				return err
			}
			if depth == 0 {
				if strings.Trim(r.text[i+1:], " \t\n\r\v\f") != "" {
					return r.malformed("Junk after closing right brace.")
				}
				slices.Reverse(r.dims)
				return nil
			}
			counts[depth-1]++
		case c == r.delimiter:
			if !after(partWord, partQuoted, partClose) {
				return r.malformed("Unexpected \"%c\" character.", c)
			}
			if before == partClose {
				before = partLevelComma
			} else {
				before = partComma
			}
		default:
			end, err := r.skipWord(i, before)
			if err != nil {
				return err
			}
			if before != partWord {
				counts[depth-1]++
				if leaves == 0 {
					leaves = depth
				} else if leaves != depth {
					return r.malformed("Multidimensional arrays must have sub-arrays with matching dimensions.")
				}
			}
			i = end
			if before = partWord; c == '"' {
				before = partQuoted
			}
		}
	}
	return r.malformed("Unexpected end of input.")
}

// closeLevel notes the length of a level, which all at its depth must have. The inner ones
// come first.
func (r *arrayReader) closeLevel(depth int, count int32) error {
	if count == 0 {
		return nil // only {} itself
	}
	if r.lengths == nil {
		r.lengths = map[int]int32{}
	}
	have, ok := r.lengths[depth]
	if ok && have != count {
		return r.malformed("Multidimensional arrays must have sub-arrays with matching dimensions.")
	}
	if r.lengths[depth] = count; !ok {
		r.dims = append(r.dims, Dim{count, 1})
	}
	return nil
}

// skipWord checks a character of an element, or a whole quoted one, and gives the last
// position that belongs to it.
func (r *arrayReader) skipWord(i int, before arrayPart) (int, error) {
	starts := before == partOpen || before == partComma
	switch c := r.text[i]; {
	case c == '\\' && !starts && before != partWord:
		return 0, r.malformed("Unexpected \"\\\" character.")
	case c == '\\' && i+1 == len(r.text):
		return 0, r.malformed("Unexpected end of input.")
	case c == '\\':
		return i + 1, nil
	case !starts && (c == '"' || before != partWord):
		return 0, r.malformed("Unexpected array element.")
	case c != '"':
		return i, nil
	}
	for i++; i < len(r.text) && r.text[i] != '"'; i++ {
		if r.text[i] == '\\' {
			i++
		}
	}
	return i, nil
}

// Items yields the elements of an array whose shape is right.
func (r *arrayReader) Items(yield func(text string, null bool) bool) {
	for ; r.at < len(r.text); r.at++ {
		if c := r.peek(); isArraySpace(c) || c == '{' || c == '}' || c == r.delimiter {
			continue
		}
		text, quoted := r.word()
		if !yield(text, !quoted && strings.EqualFold(text, "null")) {
			return
		}
	}
}

// word reads an element's text up to what ends it.
func (r *arrayReader) word() (text string, escaped bool) {
	var b strings.Builder
	end, quoted := 0, false // end of what is kept: space without quotes at the end isn't
	for ; r.at < len(r.text); r.at++ {
		c := r.text[r.at]
		switch {
		case c == '\\':
			r.at++
			b.WriteByte(r.text[r.at])
			end, escaped = b.Len(), true
		case c == '"':
			quoted, escaped = !quoted, true
			end = b.Len()
		case !quoted && (c == '}' || c == r.delimiter):
			return b.String()[:end], escaped
		default:
			b.WriteByte(c)
			if quoted || !isArraySpace(c) {
				end = b.Len()
			}
		}
	}
	return b.String()[:end], escaped
}
