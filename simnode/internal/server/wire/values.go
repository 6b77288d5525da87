package wire

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// decodeParams gives a Bind's parameters as values of the types that the prepared
// statement has.
func decodeParams(m *bindMessage, oids []types.OID, style session.Style) ([]types.Datum, error) {
	formats, n := m.paramFormats, len(m.params)
	if len(formats) > 1 && len(formats) != n {
		return nil, sqlerr.New("08P01", "bind message has %d parameter formats but %d parameters", len(formats), n)
	}
	if n != len(oids) {
		return nil, sqlerr.New("08P01", "bind message supplies %d parameters, but prepared statement \"%s\" requires %d", n, m.statement, len(oids))
	}
	if n == 0 {
		return nil, nil
	}
	out := make([]types.Datum, n)
	for i, raw := range m.params {
		format := session.FormatText
		switch len(formats) {
		case 0:
		case 1:
			format = formats[0]
		default:
			format = formats[i]
		}
		if raw == nil {
			if err := (types.Env{Types: style.Types}).CheckNull(oids[i]); err != nil {
				return nil, err
			}
			continue
		}
		var err error
		if out[i], err = decodeParam(raw, oids[i], format, style); err != nil {
			return nil, err
		}
		if v, ok := out[i].(interval.Interval); ok && format == session.FormatText && style.Times.Intervals == interval.SQLStandard {
			out[i] = v.AsStandard(string(raw))
		}
	}
	return out, nil
}

func decodeParam(raw []byte, oid types.OID, format session.Format, style session.Style) (types.Datum, error) {
	env := types.Env{Location: style.Location, Now: style.Now, Order: style.DateOrder, Types: style.Types, Version: style.Version}
	switch format {
	case session.FormatText:
		text := string(raw)
		if err := checkText(text); err != nil {
			return nil, err
		}
		return types.ParseTextIn(oid, types.NoTypmod, text, env)
	case session.FormatBinary:
		d, err := types.DecodeBinaryIn(oid, raw, env)
		if s, ok := d.(string); ok && err == nil {
			err = checkText(s)
		}
		return d, err
	default:
		return nil, sqlerr.New("22023", "unsupported format code: %d", format)
	}
}

// checkText is nil if s may stand in the database: UTF-8 without a zero byte.
func checkText(s string) error {
	for i := 0; i < len(s); {
		if c := s[i]; c != 0 && c < utf8.RuneSelf {
			i++
			continue
		}
		r, size := utf8.DecodeRuneInString(s[i:])
		if r == 0 || r == utf8.RuneError && size == 1 {
			return invalidBytes(s[i:])
		}
		i += size
	}
	return nil
}

// invalidBytes names as many bytes as the first of them claims to lead, as
// PostgreSQL does.
func invalidBytes(s string) error {
	n := 1
	switch c := s[0]; {
	case c&0xe0 == 0xc0:
		n = 2
	case c&0xf0 == 0xe0:
		n = 3
	case c&0xf8 == 0xf0:
		n = 4
	}
	var named strings.Builder
	for _, c := range []byte(s[:min(n, len(s))]) {
		fmt.Fprintf(&named, " 0x%02x", c)
	}
	return sqlerr.New("22021", "invalid byte sequence for encoding \"UTF8\":%s", named.String())
}
