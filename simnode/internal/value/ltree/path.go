package ltree

import (
	"cmp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// The OIDs of the types.
const (
	PathOID    = pgdata.FirstExtensionOID + 4
	PatternOID = pgdata.FirstExtensionOID + 6
	SearchOID  = pgdata.FirstExtensionOID + 8
)

// PostgreSQL's limits, and the byte before the text in the binary forms.
const (
	maxLevels = 65535
	maxLabel  = 255
	version   = 1
)

// Path is an ltree: labels with dots between them. A dot sorts before all that a label can have,
// so paths are in the order of their bytes.
type Path string

// Join makes a path of labels.
func Join(labels []string) Path { return Path(strings.Join(labels, ".")) }

// Labels takes the path apart.
func (p Path) Labels() []string {
	if p == "" {
		return nil
	}
	return strings.Split(string(p), ".")
}

// Contains reports whether p is q or one of its ancestors.
func (p Path) Contains(q Path) bool {
	rest, ok := strings.CutPrefix(string(q), string(p))
	return p == "" || ok && (rest == "" || rest[0] == '.')
}

// Type implements types.Value.
func (p Path) Type() uint32 { return PathOID }

// AppendText implements types.Value.
func (p Path) AppendText(buf []byte, _ *time.Location) []byte { return append(buf, p...) }

// AppendBinary implements types.Value.
func (p Path) AppendBinary(buf []byte) []byte { return append(append(buf, version), p...) }

// Compare implements types.Value.
func (p Path) Compare(other any) int { return cmp.Compare(p, other.(Path)) }

// AppendKey implements types.Value.
func (p Path) AppendKey(buf []byte) []byte { return append(append(buf, p...), 0) }

// ParsePath reads an ltree.
func ParsePath(s string) (Path, error) {
	if n := strings.Count(s, ".") + 1; n > maxLevels {
		return "", sqlerr.New("54000", "number of ltree labels (%d) exceeds the maximum allowed (%d)", n, maxLevels)
	}
	r := &reader{kind: "ltree", text: s, rest: s}
	for more := s != ""; more; more = r.take(".") {
		r.label()
	}
	return Path(s), r.end()
}

// TextOf gives the text in the binary form of any of the types.
func TextOf(b []byte) (string, error) {
	if len(b) == 0 {
		return "", sqlerr.New("08P01", "no data left in message")
	}
	if b[0] != version {
		return "", sqlerr.New("XX000", "unsupported ltree version number %d", b[0])
	}
	return string(b[1:]), nil
}

// reader reads a text form. It keeps the first error and takes nothing after it.
type reader struct {
	kind, text, rest string
	err              error
}

func (r *reader) take(sign string) (ok bool) {
	if r.err == nil {
		r.rest, ok = strings.CutPrefix(r.rest, sign)
	}
	return ok
}

// run takes the characters that satisfy ok.
func (r *reader) run(ok func(c rune) bool) string {
	all := r.rest
	r.rest = strings.TrimLeftFunc(all, ok)
	return all[:len(all)-len(r.rest)]
}

func (r *reader) position() int { return utf8.RuneCountInString(r.text[:len(r.text)-len(r.rest)]) + 1 }

func (r *reader) label() string {
	label := r.run(func(c rune) bool { return c == '_' || unicode.IsLetter(c) || unicode.IsDigit(c) })
	if n := utf8.RuneCountInString(label); n == 0 {
		r.wrong()
	} else if n > maxLabel {
		r.fail(sqlerr.New("42622", "label string is too long").
			WithDetail("Label length is %d, must be at most %d, at character %d.", n, maxLabel, r.position()))
	}
	return label
}

func (r *reader) fail(err error) { r.err = cmp.Or(r.err, err) }

func (r *reader) wrong() {
	if r.rest == "" {
		r.fail(sqlerr.New("42601", "%s syntax error", r.kind).WithDetail("Unexpected end of input."))
	} else {
		r.fail(sqlerr.New("42601", "%s syntax error at character %d", r.kind, r.position()))
	}
}

func (r *reader) end() error {
	if r.rest != "" {
		r.wrong()
	}
	return r.err
}
