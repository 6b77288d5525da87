package types

import (
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
)

// ParseText reads the text form of a type in UTC, as its PostgreSQL input function
// does. Use ParseTextIn where a session's zone and time count. Errors are
// *sqlerr.Error: 22P02 (syntax), 22003 (out of range), 22007 and 22008 (date and
// time), 22001 (longer than the modifier), 22021 (not UTF-8 or a NUL).
func ParseText(oid OID, typmod int32, s string) (Datum, error) {
	return ParseTextIn(oid, typmod, s, Env{})
}

// ParseTextIn is ParseText in a session's environment.
func ParseTextIn(oid OID, typmod int32, s string, env Env) (Datum, error) {
	d, err := parseText(oid, s, env)
	if err != nil || typmod < 0 {
		return d, err
	}
	return ApplyTypmod(d, oid, typmod, false)
}

func parseText(oid OID, s string, env Env) (Datum, error) {
	switch oid {
	case Text, Varchar, Unknown:
		return checkString(s)
	case CharOID:
		d, err := checkString(s)
		if err != nil {
			return nil, err
		}
		return parseChar(d.(string)), nil
	case Name:
		d, err := checkString(s)
		if err != nil {
			return nil, err
		}
		return TruncateName(d.(string)), nil
	case Int2, Int4, Int8, Numeric:
		return parseNumber(oid, s, env.Version)
	case OidOID:
		return parseOID(s)
	case Float8:
		return parseFloat(s)
	case Bool:
		return parseBool(s)
	case Bytea:
		return parseBytea(s)
	case UUID:
		return parseUUID(s)
	case DateOID:
		return datetime.ParseDate(s, env.Dates())
	case TimestampOID:
		return datetime.ParseTimestamp(s, env.Dates())
	case Timestamptz:
		return datetime.ParseTimestamptz(s, env.Dates())
	case RegclassOID:
		return parseRegclass(s, env)
	case VoidOID:
		return Void{}, nil
	case Bpchar:
		return checkString(s)
	case Float4:
		return parseFloat4(s)
	case CString:
		return checkString(s)
	}
	return parseOther(oid, s, env)
}

// parseOther reads arrays, the types that have a reader, and those of users.
func parseOther(oid OID, s string, env Env) (Datum, error) {
	if r, ok := readerOf(oid); ok {
		return r.text(s, env)
	}
	if info, ok := Lookup(oid); ok && info.Elem != 0 {
		return parseArray(oid, info.Elem, s, env)
	}
	if t := env.userType(oid); t != nil {
		return parseUser(t, s, env)
	}
	if oid == RecordOID {
		return nil, sqlerr.New("0A000", "input of anonymous composite types is not implemented")
	}
	return nil, sqlerr.Unsupported("input of type " + FormatType(oid, NoTypmod))
}

// checkString refuses what the server encoding cannot hold.
func checkString(s string) (Datum, error) {
	if strings.Contains(s, "\x00") {
		return nil, sqlerr.New("22021", "invalid byte sequence for encoding \"UTF8\": 0x00")
	}
	if utf8.ValidString(s) {
		return s, nil
	}
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		if r == utf8.RuneError && n == 1 {
			return nil, sqlerr.New("22021", "invalid byte sequence for encoding \"UTF8\": 0x%02x", s[i])
		}
		i += n
	}
	return s, nil
}

// TruncateName cuts to NAMEDATALEN-1 bytes at a character boundary.
func TruncateName(s string) string {
	const limit = 63
	if len(s) <= limit {
		return s
	}
	end := limit
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end]
}

// sqlName is the name that error messages use.
func sqlName(oid OID) string {
	info, ok := Lookup(oid)
	if !ok {
		return "unknown"
	}
	return info.SQLName
}

func invalidSyntax(oid OID, s string) error {
	return sqlerr.New("22P02", "invalid input syntax for type %s: \"%s\"", sqlName(oid), s)
}

func valueOutOfRange(oid OID, s string) error {
	return sqlerr.New("22003", "value \"%s\" is out of range for type %s", s, sqlName(oid))
}

// OutOfRange is 22003 "integer out of range", as arithmetic and casts raise it.
func OutOfRange(oid OID) error {
	switch oid {
	case Float8:
		return sqlerr.New("22003", "value out of range: overflow")
	case Numeric:
		return sqlerr.New("22003", "value overflows numeric format")
	case TimestampOID, Timestamptz:
		return sqlerr.New("22008", "timestamp out of range")
	case DateOID:
		return sqlerr.New("22008", "date out of range")
	case OidOID:
		return sqlerr.New("22003", "OID out of range")
	}
	return sqlerr.New("22003", "%s out of range", sqlName(oid))
}

func valueOutOfFloat(s string, oid OID) error {
	return sqlerr.New("22003", "\"%s\" is out of range for type %s", s, sqlName(oid))
}
