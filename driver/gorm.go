package driver

import (
	"cmp"
	"errors"
	"net/url"
	"runtime"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// If GORM opens pgx itself, it finds the time zone in the text of the data source name, and has pgx read timestamp
// columns in that zone. GORM can't configure this driver, which would read them as UTC. So such a read fails.

var errZonedTimestamp = errors.New("anywriter: GORM reads a timestamp in the TimeZone of the data source name only if it opens pgx itself; " +
	"register a pgtype.TimestampCodec in Config.AfterConnect, with that zone or time.UTC as its ScanLocation; " +
	"the statement has run, so don't repeat a write")

// dsnZone is the kind of time zone in a data source name.
type dsnZone uint8

const (
	zoneUnknown dsnZone = iota
	// zoneUTC is also the result for a name without a zone.
	zoneUTC
	zoneOther
)

// utcNames are the names of UTC in the time zone database, which also has them below Etc.
var utcNames = []string{"utc", "uct", "universal", "zulu", "gmt", "gmt0", "gmt+0", "gmt-0", "greenwich"}

// zoneOf returns the kind of zone in the texts of some data source names. It looks only for "TimeZone=" and "timezone=",
// because GORM ignores other spellings, and PostgreSQL refuses GORM's "time_zone=".
func zoneOf(names []string) dsnZone {
	for _, name := range names {
		_, zone, found := strings.Cut(name, "TimeZone=")
		if !found {
			_, zone, _ = strings.Cut(name, "timezone=")
		}
		if end := strings.IndexAny(zone, "& \t\r\n"); end >= 0 {
			zone = zone[:end]
		}
		zone, _ = url.PathUnescape(strings.Trim(zone, "'"))
		if zone != "" && !slices.Contains(utcNames, strings.TrimPrefix(strings.ToLower(zone), "etc/")) {
			return zoneOther
		}
	}
	return zoneUTC
}

// guardTimestamps is called when a query has returned its rows. If GORM would read their timestamps in the wrong zone,
// it makes each row with a timestamp fail. For a program's call of Rows, it closes the rows and returns the error.
func (c *conn) guardTimestamps(r *rows) error {
	if c.zone == zoneUnknown {
		c.zone = zoneOf(c.connector.config.DSNs)
	}
	if c.zone == zoneUTC || !slices.ContainsFunc(r.fields, isTimestamp) || choosesZone(r.rows.TypeMap()) {
		return nil
	}
	byGORM, forProgram := calledByGORM()
	if forProgram { // the program's loop may never ask for the error of a row
		return cmp.Or(r.Close(), errZonedTimestamp)
	}
	r.refusesTimestamps = byGORM
	return nil
}

func isTimestamp(field pgconn.FieldDescription) bool { return field.DataTypeOID == pgtype.TimestampOID }

// choosesZone reports whether a hook has given timestamps a ScanLocation, or a codec of its own.
func choosesZone(types *pgtype.Map) bool {
	t, known := types.TypeForOID(pgtype.TimestampOID)
	if !known {
		return false
	}
	codec, isPgx := t.Codec.(*pgtype.TimestampCodec)
	return !isPgx || codec.ScanLocation != nil
}

// gormCallbacks begins the names of the functions in which GORM sends its queries, and calls a model's hooks.
const gormCallbacks = "gorm.io/gorm/callbacks."

// isModelHook reports whether a function is one in which GORM calls a model's hook, such as AfterFind.
func isModelHook(name string) bool {
	return strings.HasPrefix(name, gormCallbacks+"Before") || strings.HasPrefix(name, gormCallbacks+"After")
}

// calledByGORM reads the call stack of a query. byGORM is set if GORM sends the query. forProgram is also set if the
// program has called GORM's method Rows, and so reads the rows itself.
func calledByGORM() (byGORM, forProgram bool) {
	var pcs [64]uintptr
	for _, pc := range pcs[:runtime.Callers(2, pcs[:])] {
		name := runtime.FuncForPC(pc - 1).Name()
		switch {
		case !byGORM && isModelHook(name): // the program's hook has called database/sql itself
			return false, false
		case !byGORM:
			byGORM = strings.HasPrefix(name, gormCallbacks)
		case !strings.HasPrefix(name, "gorm.io/"):
			return true, forProgram
		default:
			forProgram = strings.HasSuffix(name, ".Rows")
		}
	}
	return byGORM, false
}
