package times

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/span"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// The units that only extract knows, beside those of package span.
const (
	dayOfWeek span.Unit = 100 + iota
	isoDayOfWeek
	dayOfYear
	isoYear
	julian
	epoch
	other // a word that is no unit and that PostgreSQL knows all the same
)

// unitNamed finds what extract and date_trunc take.
func unitNamed(name string, oid types.OID) (span.Unit, error) {
	low := strings.ToLower(name)
	if u, ok := span.UnitNamed(low); ok && low != "ago" {
		return u, nil
	}
	switch low {
	case "dow":
		return dayOfWeek, nil
	case "isodow":
		return isoDayOfWeek, nil
	case "doy":
		return dayOfYear, nil
	case "isoyear":
		return isoYear, nil
	case "j", "jd", "julian":
		return julian, nil
	case "epoch":
		return epoch, nil
	case "mm":
		return span.Minutes, nil
	}
	if k := span.WordNamed(low).Kind; k == span.WordSpecial || k == span.WordLabel {
		return other, nil
	}
	return 0, unrecognized(name, oid)
}

func unrecognized(name string, oid types.OID) error {
	return sqlerr.New("22023", "unit \"%s\" not recognized for type %s", strings.ToLower(name), types.FormatType(oid, types.NoTypmod))
}

func unsupported(name string, oid types.OID) *sqlerr.Error {
	return sqlerr.New("0A000", "unit \"%s\" not supported for type %s", strings.ToLower(name), types.FormatType(oid, types.NoTypmod))
}
