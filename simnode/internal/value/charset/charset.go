package charset

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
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

// aliases are further names of encodings, as plainName writes them.
var aliases = map[string]string{
	"unicode": "utf8", "win": "win1251", "alt": "win866", "windows866": "win866", "koi8": "koi8r", "shiftjis": "sjis", "mskanji": "sjis",
	"abc": "win1258", "tcvn": "win1258", "tcvn5712": "win1258", "vscii": "win1258",
	"win932": "sjis", "win936": "gbk", "win949": "uhc", "win950": "big5",
	"windows932": "sjis", "windows936": "gbk", "windows949": "uhc", "windows950": "big5",
}

// Encoding is one that bytes can be converted from and to. The zero value converts nothing.
type Encoding struct {
	name  string
	chars *charmap.Charmap // nil for UTF8 and SQL_ASCII, which convert nothing
}

// Latin1 returns the encoding that has a character for every byte.
func Latin1() Encoding { return Encoding{"LATIN1", charmap.ISO8859_1} }

func plainName(name string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsLetter(c) || unicode.IsNumber(c) {
			return unicode.ToLower(c)
		}
		return -1
	}, name)
}

// Named finds an encoding by its name: 22023 if PostgreSQL has none, 0A000 if this package can't
// convert it. role is what the message calls it.
func Named(name, role string) (Encoding, error) {
	plain := plainName(name)
	plain = cmp.Or(aliases[plain], plain)
	for _, known := range pgdata.Encodings() {
		e := Encoding{known, charmaps[known]}
		switch {
		case plain != plainName(known) && (e.chars == nil || plain != plainName(e.chars.String())):
		case e.chars != nil || known == "SQL_ASCII" || known == "UTF8":
			return e, nil
		default:
			return e, sqlerr.Unsupported("the encoding " + name)
		}
	}
	return Encoding{}, sqlerr.New("22023", "invalid %s name \"%s\"", role, name)
}

// control reports whether c is one of the upper control characters of ISO 8859, which charmap leaves out.
func (e Encoding) control(c rune) bool {
	return c >= 0x80 && c < 0xa0 && strings.HasPrefix(e.chars.String(), "ISO")
}

func noEquivalent(char []byte, from, to string) error {
	return sqlerr.New("22P05", "character with byte sequence % #x in encoding \"%s\" has no equivalent in encoding \"%s\"", char, from, to)
}

// Length counts the characters in bytes, which must be valid.
func (e Encoding) Length(in []byte) (int32, error) {
	if e.name == "UTF8" {
		_, err := types.ParseText(types.Text, types.NoTypmod, string(in))
		return int32(utf8.RuneCount(in)), err
	}
	if strings.ContainsRune(string(in), 0) {
		return 0, sqlerr.New("22021", "invalid byte sequence for encoding \"%s\": 0x00", e.name)
	}
	return int32(len(in)), nil
}

// Decode converts bytes to UTF8: 22P05 for one that is no character. The result may be in.
func (e Encoding) Decode(in []byte) ([]byte, error) {
	if e.chars == nil {
		return in, nil
	}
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

// Encode converts UTF8 to the encoding: 22P05 for a character that it lacks. The result may be in.
func (e Encoding) Encode(in []byte) ([]byte, error) {
	if e.chars == nil {
		return in, nil
	}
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

// Convert converts bytes between two encodings, one of which is UTF8 or SQL_ASCII.
func Convert(in []byte, source, destination string) ([]byte, error) {
	from, err := Named(source, "source encoding")
	if err != nil {
		return nil, err
	}
	to, err := Named(destination, "destination encoding")
	if err != nil {
		return nil, err
	}
	if from.name == "SQL_ASCII" {
		from = to
	}
	switch _, err := from.Length(in); {
	case err != nil || from == to || to.name == "SQL_ASCII":
		return in, err
	case from.chars == nil:
		return to.Encode(in)
	case to.chars == nil:
		return from.Decode(in)
	}
	return nil, sqlerr.Unsupported("the conversion from " + from.name + " to " + to.name)
}
