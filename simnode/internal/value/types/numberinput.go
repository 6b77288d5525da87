package types

import (
	"math/big"
	"regexp"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// parseNumber reads an integer or a numeric. Since PostgreSQL 16, underscores may group its digits,
// and an integer may be hexadecimal, octal or binary.
func parseNumber(oid OID, s string, v pgdata.Version) (Datum, error) {
	d, err := parseDecimal(oid, s)
	if err == nil || v < pgdata.V16 {
		return d, err
	}
	plain, ok := plainDigits(trimSpace(s))
	if !ok {
		return nil, err
	}
	switch d, err = parseDecimal(oid, plain); {
	case err == nil || oid == Numeric:
		return d, err
	case sqlerr.HasCode(err, "22003"):
		return nil, valueOutOfRange(oid, s)
	}
	return nil, invalidSyntax(oid, s)
}

func parseDecimal(oid OID, s string) (Datum, error) {
	if oid == Numeric {
		return parseNumeric(s)
	}
	return parseInt(oid, s)
}

var groupedDecimal = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(strings.ReplaceAll(`^[-+]?(D(\.D?)?|\.D)([eE][-+]?D)?$`, "D", `(\d(_?\d)*)`))
})

// maxNumberBytes is above the length of the greatest numeric in binary digits.
const maxNumberBytes = 1 << 19

// plainDigits writes a number as PostgreSQL 15 reads it. ok is false if s is no number.
func plainDigits(s string) (plain string, ok bool) {
	switch {
	case len(s) > maxNumberBytes:
		return "", false
	case groupedDecimal().MatchString(s):
		return strings.ReplaceAll(s, "_", ""), true
	}
	n, ok := new(big.Int).SetString(s, 0) // Go has the same prefixes, and the same rules for underscores
	return n.String(), ok
}
