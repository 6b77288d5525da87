package ranges

import (
	"encoding/binary"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// AppendText implements types.Value.
func (r *Range) AppendText(buf []byte, loc *time.Location) []byte {
	if r.Empty {
		return append(buf, "empty"...)
	}
	open, end := byte('('), byte(')')
	if r.Lower.Inclusive {
		open = '['
	}
	if r.Upper.Inclusive {
		end = ']'
	}
	buf = r.appendBound(append(buf, open), r.Lower, loc)
	buf = r.appendBound(append(buf, ','), r.Upper, loc)
	return append(buf, end)
}

func (r *Range) appendBound(buf []byte, b Bound, loc *time.Location) []byte {
	if b.Value == nil {
		return buf
	}
	s := r.Kind.Text(b.Value, loc)
	if s != "" && !strings.ContainsAny(s, "\"\\()[], \t\n\r\v\f") {
		return append(buf, s...)
	}
	return append(append(append(buf, '"'), strings.NewReplacer(`"`, `""`, `\`, `\\`).Replace(s)...), '"')
}

// AppendText implements types.Value.
func (m *Multi) AppendText(buf []byte, loc *time.Location) []byte {
	buf = append(buf, '{')
	for i, r := range m.Ranges {
		if i > 0 {
			buf = append(buf, ',')
		}
		buf = r.AppendText(buf, loc)
	}
	return append(buf, '}')
}

const spaces = " \t\n\r\v\f"

// reading is a text that a range or a multirange is read from.
type reading struct {
	kind  *Kind
	env   any
	whole string
	rest  string
	name  string // of what is read
}

func (r *reading) bad(detail string) error {
	return sqlerr.New("22P02", "malformed %s literal: \"%s\"", r.name, r.whole).WithDetail("%s", detail)
}

func (r *reading) space() { r.rest = strings.TrimLeft(r.rest, spaces) }

// next takes one of the characters in set, 0 if another one follows.
func (r *reading) next(set string) byte {
	if r.rest == "" || strings.IndexByte(set, r.rest[0]) < 0 {
		return 0
	}
	c := r.rest[0]
	r.rest = r.rest[1:]
	return c
}

// Read reads a range; env is passed on to the Kind.
func (k *Kind) Read(s string, env any) (*Range, error) {
	r := &reading{kind: k, env: env, whole: s, rest: s, name: "range"}
	out, err := r.one()
	if err != nil {
		return nil, err
	}
	if r.space(); r.rest != "" {
		if out.Empty && len(s) >= 5 && strings.EqualFold(strings.TrimLeft(s, spaces)[:5], "empty") {
			return nil, r.bad("Junk after \"empty\" key word.")
		}
		return nil, r.bad("Junk after right parenthesis or bracket.")
	}
	return out, nil
}

func (r *reading) one() (*Range, error) {
	r.space()
	if len(r.rest) >= 5 && strings.EqualFold(r.rest[:5], "empty") {
		r.rest = r.rest[5:]
		return r.kind.None(), nil
	}
	open := r.next("[(")
	if open == 0 {
		return nil, r.bad("Missing left parenthesis or bracket.")
	}
	low, hasLow, err := r.bound()
	if err != nil {
		return nil, err
	}
	if r.next(",") == 0 {
		return nil, r.bad("Missing comma after lower bound.")
	}
	high, hasHigh, err := r.bound()
	if err != nil {
		return nil, err
	}
	end := r.next("])")
	if end == 0 {
		return nil, r.bad("Too many commas.")
	}
	lower, upper := Bound{Inclusive: open == '['}, Bound{Inclusive: end == ']'}
	if hasLow {
		if lower.Value, err = r.kind.Parse(low, r.env); err != nil {
			return nil, err
		}
	}
	if hasHigh {
		if upper.Value, err = r.kind.Parse(high, r.env); err != nil {
			return nil, err
		}
	}
	return r.kind.New(lower, upper)
}

// bound reads the text of a bound; ok is false where nothing stands.
func (r *reading) bound() (text string, ok bool, err error) {
	if r.rest != "" && strings.IndexByte(",)]", r.rest[0]) >= 0 {
		return "", false, nil
	}
	var out []byte
	quoted := false
	for {
		if r.rest == "" {
			return "", false, r.bad("Unexpected end of input.")
		}
		c := r.rest[0]
		if !quoted && strings.IndexByte(",)]", c) >= 0 {
			return string(out), true, nil
		}
		r.rest = r.rest[1:]
		switch {
		case c == '\\':
			if r.rest == "" {
				return "", false, r.bad("Unexpected end of input.")
			}
			out, r.rest = append(out, r.rest[0]), r.rest[1:]
		case c == '"' && quoted && strings.HasPrefix(r.rest, `"`):
			out, r.rest = append(out, '"'), r.rest[1:]
		case c == '"':
			quoted = !quoted
		default:
			out = append(out, c)
		}
	}
}

// ReadMulti reads a multirange.
func (k *Kind) ReadMulti(s string, env any) (*Multi, error) {
	r := &reading{kind: k, env: env, whole: s, rest: s, name: "multirange"}
	r.space()
	if r.next("{") == 0 {
		return nil, r.bad("Missing left brace.")
	}
	var parts []*Range
	for r.space(); r.next("}") == 0; r.space() {
		if len(parts) > 0 {
			if r.next(",") == 0 {
				return nil, r.bad(endOr(r.rest, "Expected comma or end of multirange."))
			}
			r.space()
		}
		if r.rest == "" || strings.IndexByte("[(eE", r.rest[0]) < 0 {
			return nil, r.bad(endOr(r.rest, "Expected range start."))
		}
		one, err := r.one()
		if err != nil {
			return nil, err
		}
		parts = append(parts, one)
	}
	if r.space(); r.rest != "" {
		return nil, r.bad("Junk after closing right brace.")
	}
	return k.Set(parts), nil
}

func endOr(rest, detail string) string {
	if rest == "" {
		return "Unexpected end of input."
	}
	return detail
}

// The flags of the binary form.
const (
	flagEmpty = 1 << iota
	flagLowerInclusive
	flagUpperInclusive
	flagNoLower
	flagNoUpper
)

// AppendBinary implements types.Value.
func (r *Range) AppendBinary(buf []byte) []byte {
	if r.Empty {
		return append(buf, flagEmpty)
	}
	flags := byte(0)
	for flag, set := range map[byte]bool{
		flagLowerInclusive: r.Lower.Inclusive, flagUpperInclusive: r.Upper.Inclusive,
		flagNoLower: r.Lower.Value == nil, flagNoUpper: r.Upper.Value == nil,
	} {
		if set {
			flags |= flag
		}
	}
	buf = append(buf, flags)
	for _, b := range []Bound{r.Lower, r.Upper} {
		if b.Value != nil {
			buf = appendSized(buf, r.Kind.Binary(b.Value))
		}
	}
	return buf
}

func appendSized(buf, b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(buf, uint32(len(b))), b...)
}

// AppendBinary implements types.Value.
func (m *Multi) AppendBinary(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(m.Ranges)))
	for _, r := range m.Ranges {
		buf = appendSized(buf, r.AppendBinary(nil))
	}
	return buf
}

func errShort() error { return sqlerr.New("08P01", "insufficient data left in message") }

func cutSized(b []byte) (part, rest []byte, err error) {
	if len(b) < 4 || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-4) {
		return nil, nil, errShort()
	}
	n := int(binary.BigEndian.Uint32(b))
	return b[4 : 4+n], b[4+n:], nil
}

// DecodeRange reads the binary form.
func (k *Kind) DecodeRange(b []byte) (*Range, error) {
	if len(b) < 1 {
		return nil, errShort()
	}
	flags, rest := b[0], b[1:]
	if flags&flagEmpty != 0 {
		return k.None(), nil
	}
	bounds := [2]Bound{{Inclusive: flags&flagLowerInclusive != 0}, {Inclusive: flags&flagUpperInclusive != 0}}
	for i, none := range []byte{flagNoLower, flagNoUpper} {
		if flags&none != 0 {
			continue
		}
		part, after, err := cutSized(rest)
		if err != nil {
			return nil, err
		}
		if bounds[i].Value, err = k.Decode(part); err != nil {
			return nil, err
		}
		rest = after
	}
	if len(rest) > 0 {
		return nil, sqlerr.New("22P03", "incorrect binary data format")
	}
	return k.New(bounds[0], bounds[1])
}

// DecodeMulti reads the binary form.
func (k *Kind) DecodeMulti(b []byte) (*Multi, error) {
	if len(b) < 4 {
		return nil, errShort()
	}
	var parts []*Range
	n, rest := binary.BigEndian.Uint32(b), b[4:]
	for ; n > 0; n-- {
		part, after, err := cutSized(rest)
		if err != nil {
			return nil, err
		}
		r, err := k.DecodeRange(part)
		if err != nil {
			return nil, err
		}
		parts, rest = append(parts, r), after
	}
	return k.Set(parts), nil
}
