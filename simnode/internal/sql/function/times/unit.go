package times

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// The units that only extract knows, beside those of package interval.
const (
	dayOfWeek interval.Unit = 100 + iota
	isoDayOfWeek
	dayOfYear
	isoYear
	julian
	epoch
	other // a word that is no unit and that PostgreSQL knows all the same
)

// unitNamed finds what extract and date_trunc take.
func unitNamed(name string, oid types.OID) (interval.Unit, error) {
	low := strings.ToLower(name)
	if u, ok := interval.UnitNamed(low); ok && low != "ago" {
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
		return interval.Minutes, nil
	}
	if k := interval.WordNamed(low).Kind; k == interval.WordSpecial || k == interval.WordLabel {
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
