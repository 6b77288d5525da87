package texts

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// charmaps are the encodings of one byte a character.
var charmaps = map[string]*charmap.Charmap{
	"LATIN1": charmap.ISO8859_1, "LATIN2": charmap.ISO8859_2, "LATIN3": charmap.ISO8859_3, "LATIN4": charmap.ISO8859_4,
	"LATIN5": charmap.ISO8859_9, "LATIN6": charmap.ISO8859_10, "LATIN7": charmap.ISO8859_13, "LATIN8": charmap.ISO8859_14,
	"LATIN9": charmap.ISO8859_15, "LATIN10": charmap.ISO8859_16, "ISO_8859_5": charmap.ISO8859_5, "ISO_8859_6": charmap.ISO8859_6,
	"ISO_8859_7": charmap.ISO8859_7, "ISO_8859_8": charmap.ISO8859_8, "WIN874": charmap.Windows874, "WIN1250": charmap.Windows1250,
	"WIN1251": charmap.Windows1251, "WIN1252": charmap.Windows1252, "WIN1253": charmap.Windows1253, "WIN1254": charmap.Windows1254,
	"WIN1255": charmap.Windows1255, "WIN1256": charmap.Windows1256, "WIN1257": charmap.Windows1257, "WIN1258": charmap.Windows1258,
	"WIN866": charmap.CodePage866, "KOI8R": charmap.KOI8R,
}

// encoding is one that bytes can be converted from and to. The database has UTF8.
type encoding struct {
	name  string
	chars *charmap.Charmap // nil for UTF8 and SQL_ASCII, which convert nothing
}

func plainName(name string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsLetter(c) || unicode.IsNumber(c) {
			return unicode.ToLower(c)
		}
		return -1
	}, name)
}

// encodingNamed reads the name of an encoding. role is what a message calls it.
func encodingNamed(name, role string) (encoding, error) {
	plain := plainName(name)
	if plain == "utf8" || plain == "unicode" {
		return encoding{name: "UTF8"}, nil
	}
	for _, known := range pgdata.Encodings() {
		e := encoding{known, charmaps[known]}
		switch {
		case plain != plainName(known) && (e.chars == nil || plain != plainName(e.chars.String())):
		case e.chars != nil || known == "SQL_ASCII":
			return e, nil
		default:
			return e, sqlerr.Unsupported("the encoding " + name)
		}
	}
	if strings.HasPrefix(plain, "win") || plain == "koi8" || plain == "shiftjis" { // further aliases
		return encoding{}, sqlerr.Unsupported("the encoding " + name)
	}
	return encoding{}, sqlerr.New("22023", "invalid %s name \"%s\"", role, name)
}

// control reports whether c is one of the upper control characters of ISO 8859, which charmap leaves out.
func (e encoding) control(c rune) bool {
	return c >= 0x80 && c < 0xa0 && strings.HasPrefix(e.chars.String(), "ISO")
}

func noEquivalent(char []byte, from, to string) error {
	return sqlerr.New("22P05", "character with byte sequence % #x in encoding \"%s\" has no equivalent in encoding \"%s\"", char, from, to)
}

// length counts the characters in bytes, which must be valid.
func (e encoding) length(in []byte) (int32, error) {
	if e.name == "UTF8" {
		_, err := types.ParseText(types.Text, types.NoTypmod, string(in))
		return int32(utf8.RuneCount(in)), err
	}
	if strings.ContainsRune(string(in), 0) {
		return 0, sqlerr.New("22021", "invalid byte sequence for encoding \"%s\": 0x00", e.name)
	}
	return int32(len(in)), nil
}

func (e encoding) decode(in []byte) ([]byte, error) {
	out := make([]byte, 0, len(in))
	for _, b := range in {
		c := e.chars.DecodeByte(b)
		if e.control(rune(b)) {
			c = rune(b)
		} else if c == utf8.RuneError {
			return nil, noEquivalent([]byte{b}, e.name, "UTF8")
		}
		out = utf8.AppendRune(out, c)
	}
	return out, nil
}

func (e encoding) encode(in []byte) ([]byte, error) {
	out := make([]byte, 0, len(in))
	for _, c := range string(in) {
		b, ok := e.chars.EncodeRune(c)
		if e.control(c) {
			b = byte(c)
		} else if !ok {
			return nil, noEquivalent([]byte(string(c)), "UTF8", e.name)
		}
		out = append(out, b)
	}
	return out, nil
}

func recode(in []byte, source, destination string) ([]byte, error) {
	from, err := encodingNamed(source, "source encoding")
	if err != nil {
		return nil, err
	}
	to, err := encodingNamed(destination, "destination encoding")
	if err != nil {
		return nil, err
	}
	if from.name == "SQL_ASCII" {
		from = to
	}
	switch _, err := from.length(in); {
	case err != nil || from == to || to.name == "SQL_ASCII":
		return in, err
	case from.chars == nil:
		return to.encode(in)
	case to.chars == nil:
		return from.decode(in)
	}
	return nil, sqlerr.Unsupported("the conversion from " + from.name + " to " + to.name)
}

func convert(_ *core.Context, args []types.Datum) (types.Datum, error) {
	return recode(args[0].([]byte), args[1].(string), args[2].(string))
}

func convertTo(_ *core.Context, args []types.Datum) (types.Datum, error) {
	return recode([]byte(args[0].(string)), "UTF8", args[1].(string))
}

func convertFrom(_ *core.Context, args []types.Datum) (types.Datum, error) {
	out, err := recode(args[0].([]byte), args[1].(string), "UTF8")
	return string(out), err
}

func lengthIn(_ *core.Context, args []types.Datum) (types.Datum, error) {
	e, err := encodingNamed(args[1].(string), "encoding")
	if err != nil {
		return nil, err
	}
	return e.length(args[0].([]byte))
}

// likeEscapeBytes is likeEscape with a character for each byte.
func likeEscapeBytes(c *core.Context, args []types.Datum) (types.Datum, error) {
	latin := encoding{chars: charmap.ISO8859_1} // has all bytes, so it never fails
	pattern, _ := latin.decode(args[0].([]byte))
	escape, _ := latin.decode(args[1].([]byte))
	out, err := likeEscape(c, []types.Datum{string(pattern), string(escape)})
	if err != nil {
		return nil, err
	}
	return latin.encode([]byte(out.(string)))
}
