package xml

import (
	"regexp"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// OID is that of the type xml.
const OID = 142

// Text is an xml value: the text that it was given, which is well-formed.
type Text string

var (
	declarationStart = regexp.MustCompile(`^<\?xml(?:[^\pL\pN._:-]|$)`)
	// declaration captures the version and standalone, with their quotes.
	declaration = regexp.MustCompile(`^<\?xml\s+version\s*=\s*("[^"]*"|'[^']*')(?:\s+encoding\s*=\s*(?:"[^"]*"|'[^']*'))?` +
		`(?:\s+standalone\s*=\s*("yes"|"no"|'yes'|'no'))?\s*\?>`)
)

// Parse returns s as a value, or 2200N if it isn't well-formed.
func Parse(s string) (Text, error) {
	start := declaration.FindString(s)
	if start == "" && declarationStart.MatchString(s) {
		return "", sqlerr.New("2200N", "invalid XML content: invalid XML declaration")
	}
	if err := checkContent(s[len(start):]); err != nil {
		return "", sqlerr.New("2200N", "invalid XML content").WithDetail("%v", err)
	}
	return Text(s), nil
}

// Type implements types.Value.
func (t Text) Type() uint32 { return OID }

// AppendText implements types.Value. As in PostgreSQL, the declaration loses its encoding. If it
// then says nothing but version 1.0, it is left out. Without a declaration, a first line break is too.
func (t Text) AppendText(buf []byte, _ *time.Location) []byte {
	m := declaration.FindStringSubmatch(string(t))
	if m == nil {
		return append(buf, strings.TrimPrefix(string(t), "\n")...)
	}
	content, version, standalone := string(t[len(m[0]):]), m[1][1:len(m[1])-1], strings.Trim(m[2], `"'`)
	if version == "1.0" && standalone == "" {
		return append(buf, strings.TrimPrefix(content, "\n")...)
	}
	buf = append(buf, `<?xml version="`+version+`"`...)
	if standalone != "" {
		buf = append(buf, ` standalone="`+standalone+`"`...)
	}
	return append(append(buf, "?>"...), content...)
}

// AppendBinary implements types.Value.
func (t Text) AppendBinary(buf []byte) []byte { return t.AppendText(buf, nil) }

// Compare implements types.Value. The type has no order; this one is by bytes.
func (t Text) Compare(other any) int { return strings.Compare(string(t), string(other.(Text))) }

// AppendKey implements types.Value.
func (t Text) AppendKey(buf []byte) []byte { return append(append(buf, t...), 0) }
