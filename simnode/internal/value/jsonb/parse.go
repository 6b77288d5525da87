package jsonb

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
)

// maxDepth is about where PostgreSQL's stack of 2 MB ends.
const maxDepth = 13000

func errDeep() error { return sqlerr.TooDeep(maxDepth, "levels of JSON") }

// CheckDepth returns 54001 if v is nested too deeply to stand so many levels inside another value.
func (v *Value) CheckDepth(levels int) error {
	if levels > maxDepth {
		return errDeep()
	}
	for _, item := range v.Items {
		if err := item.CheckDepth(levels + 1); err != nil {
			return err
		}
	}
	return nil
}

// Check reports whether s is a json text: 22P02 if not. Escapes that stand for no character
// of a text are allowed.
func Check(s string) error {
	_, err := parse(s, false)
	return err
}

// ParseParts reads a json text whose parts keep their spelling. Only with escapes do strings
// and keys have their values. Errors are 22P02, and 22P05 for an escape that stands for no
// character of a text.
func ParseParts(s string, escapes bool) (*Value, error) { return parse(s, escapes) }

// Parse reads a jsonb. Errors are those of ParseParts, and 22003 for a number beyond
// numeric.
func Parse(s string) (*Value, error) {
	v, err := parse(s, true)
	if err != nil {
		return nil, err
	}
	return v.convert()
}

// ParseBinary reads jsonb's binary form.
func ParseBinary(b []byte) (*Value, error) {
	if len(b) == 0 {
		return nil, sqlerr.New("08P01", "no data left in message")
	}
	if b[0] != binaryVersion {
		return nil, sqlerr.New("XX000", "unsupported jsonb version number %d", b[0])
	}
	return Parse(string(b[1:]))
}

// JSONB makes a jsonb of a part of a json text. Any other value is one already.
func (v *Value) JSONB() (*Value, error) {
	if v.Raw == "" {
		return v, nil
	}
	return v.copyParts().convert()
}

// copyParts copies the parts of a json text, and shares the values in it that are jsonb.
func (v *Value) copyParts() *Value {
	if v.Raw == "" {
		return v
	}
	out := *v
	out.Keys, out.Items = slices.Clone(v.Keys), slices.Clone(v.Items)
	for i, item := range out.Items {
		out.Items[i] = item.copyParts()
	}
	return &out
}

// convert is JSONB in place, for parts that the caller owns.
func (v *Value) convert() (_ *Value, err error) {
	if v.Raw == "" {
		return v, nil
	}
	if v.Kind == Number {
		if v.Num, _, err = decimal.Parse(v.Raw); err != nil {
			return nil, err
		}
	}
	for _, item := range v.Items {
		if _, err := item.convert(); err != nil {
			return nil, err
		}
	}
	if v.Kind == Object {
		v.normalizeKeys()
	}
	v.Raw = ""
	return v, nil
}

func parse(s string, decode bool) (*Value, error) {
	l := &lexer{text: s, decode: decode}
	if err := l.next(); err != nil {
		return nil, err
	}
	v, err := l.value(0)
	if err == nil && l.token != end {
		err = l.expected("end of input")
	}
	if err != nil {
		return nil, err
	}
	return v, nil
}

func (l *lexer) expected(what string) error {
	if l.token == end {
		return invalid("The input string ended unexpectedly.")
	}
	return invalid("Expected %s, but found \"%s\".", what, l.word())
}

// value reads a value and the token behind it.
func (l *lexer) value(depth int) (*Value, error) {
	if depth > maxDepth {
		return nil, errDeep()
	}
	v, from := &Value{}, l.start
	var err error
	switch l.token {
	case '{':
		v.Kind = Object
		err = l.object(v, depth)
	case '[':
		v.Kind = Array
		err = l.array(v, depth)
	case text:
		v.Kind, v.Str = String, l.str
	case number:
		v.Kind = Number
	case isTrue, isFalse:
		v.Kind, v.True = Bool, l.token == isTrue
	case isNull:
	default:
		return nil, l.expected("JSON value")
	}
	if err == nil {
		err = l.next()
	}
	v.Raw = l.text[from:l.last]
	return v, err
}

// object reads up to the closing brace.
func (l *lexer) object(v *Value, depth int) error {
	if err := l.next(); err != nil || l.token == '}' {
		return err
	}
	what := "string or \"}\""
	for {
		if l.token != text {
			return l.expected(what)
		}
		v.Keys = append(v.Keys, l.str)
		if err := l.next(); err != nil {
			return err
		}
		if l.token != ':' {
			return l.expected("\":\"")
		}
		if err := l.item(v, depth); err != nil {
			return err
		}
		switch l.token {
		case '}':
			return nil
		case ',':
		default:
			return l.expected("\",\" or \"}\"")
		}
		what = "string"
		if err := l.next(); err != nil {
			return err
		}
	}
}

// item reads what stands behind the current token into v.
func (l *lexer) item(v *Value, depth int) error {
	if err := l.next(); err != nil {
		return err
	}
	x, err := l.value(depth + 1)
	v.Items = append(v.Items, x)
	return err
}

// array reads up to the closing bracket.
func (l *lexer) array(v *Value, depth int) error {
	if err := l.next(); err != nil || l.token == ']' {
		return err
	}
	for {
		x, err := l.value(depth + 1)
		if err != nil {
			return err
		}
		v.Items = append(v.Items, x)
		switch l.token {
		case ']':
			return nil
		case ',':
		default:
			return l.expected("\",\" or \"]\"")
		}
		if err := l.next(); err != nil {
			return err
		}
	}
}
