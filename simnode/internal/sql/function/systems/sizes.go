package systems

import (
	"strconv"
	"strings"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// sizes are the functions that tell how much room things take. Rows are in memory; the
// sizes are what PostgreSQL would need about.
func sizes() map[string]core.Code {
	return map[string]core.Code{
		"pg_relation_size": over(relationSize(func(r room) int64 { return r.rows })),
		"pg_table_size":    over(relationSize(func(r room) int64 { return r.rows + r.toast })),
		"pg_indexes_size":  over(relationSize(func(r room) int64 { return r.indexes })), "pg_total_relation_size": over(relationSize(room.total)),
		"pg_database_size_name": over(databaseSize), "pg_database_size_oid": over(databaseSize),
		"pg_tablespace_size_name": over(tablespaceSize), "pg_tablespace_size_oid": over(tablespaceSize),
		"pg_column_size": {Bind: columnSize}, "pg_stat_get_live_tuples": over(liveRows),
		"pg_size_pretty": {Fn: sizePretty}, "pg_size_pretty_numeric": {Fn: sizePretty}, "pg_size_bytes": {Fn: sizeBytes},
	}
}

const (
	page       = 8192
	rowsOfPage = 80  // of about a hundred bytes
	keysOfPage = 360 // in an index, of eight bytes
)

// pages gives the bytes of so many pages that rows fit in.
func pages(rows, ofPage int) int64 { return int64((rows+ofPage-1)/ofPage) * page }

// sizer is a catalog.Reader that knows how many rows tables have.
type sizer interface{ Size(t *catalog.Table) int }

// room is what a relation takes, in bytes. toast is that of the table for its long values,
// which has an index and, as values here are short, no rows.
type room struct{ rows, toast, indexes int64 }

func (r room) total() int64 { return r.rows + r.toast + r.indexes }

func roomOf(s *pgcatalog.Source, rel *catalog.Relation) room {
	switch {
	case rel.Kind == catalog.KindSequence:
		return room{rows: page}
	case rel.Kind == catalog.KindIndex:
		if of, ok := s.Reader.RelationByOID(rel.IndexOf); ok && of.Kind != catalog.KindPartitioned {
			for i := range of.Table.Indexes {
				if of.Table.Indexes[i].OID == rel.OID {
					return room{rows: indexSize(&of.Table.Indexes[i], rowsOf(s, of.Table))}
				}
			}
		}
		return room{}
	case rel.Kind != catalog.KindTable && rel.Kind != catalog.KindMaterialized:
		return room{} // the rows of a partitioned table are those of its partitions
	}
	n := rowsOf(s, rel.Table)
	out := room{rows: pages(n, rowsOfPage)}
	if s.HasLongValues(rel.Table) {
		out.toast = page
	}
	for i := range rel.Table.Indexes {
		out.indexes += indexSize(&rel.Table.Indexes[i], n)
	}
	return out
}

func rowsOf(s *pgcatalog.Source, t *catalog.Table) int {
	if counts, ok := s.Reader.(sizer); ok {
		return counts.Size(t)
	}
	return 0
}

// liveRows is n_live_tup. It is current, where PostgreSQL's count follows within about a second.
func liveRows(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	rel, ok := s.Reader.RelationByOID(args[0].(uint32))
	if !ok || rel.Kind != catalog.KindTable && rel.Kind != catalog.KindMaterialized || rel.Table.System() || s.Session.LiveRows == nil {
		return int64(0), nil
	}
	return s.Session.LiveRows(rel.Table)
}

// indexSize is what an index takes: the pages that its method begins with, and its keys.
func indexSize(ix *catalog.Index, rows int) int64 {
	switch ix.Method {
	case "gin":
		return 2*page + pages(max(0, rows-keysOfPage), keysOfPage)
	case "hash":
		return 4*page + pages(max(0, rows-2*keysOfPage), keysOfPage)
	case "gist":
		return max(page, pages(rows, keysOfPage))
	case "brin":
		return 3 * page
	}
	return page + pages(rows, keysOfPage)
}

func relationSize(part func(room) int64) function {
	return func(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
		oid := args[0].(types.Regclass).OID
		rel, ok := s.Reader.RelationByOID(oid)
		_, auxiliary := catalog.Auxiliary(oid)
		switch {
		case ok:
			return part(roomOf(s, rel)), nil
		case auxiliary || s.RelationName(oid) != "":
			return int64(page), nil // a catalog
		}
		return nil, nil
	}
}

// emptyDatabase is about what a new database takes.
const emptyDatabase = 7 << 20

// visitor is a catalog.Reader that can look into other databases.
type visitor interface {
	Visit(database uint32, f func() error) error
}

func databaseSize(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	d, err := databaseAsked(s, args[0])
	if d == nil {
		return nil, err
	}
	return sizeOf(s, d)
}

// tablespaceSize is that of pg_default, which has all databases.
func tablespaceSize(s *pgcatalog.Source, _ []types.Datum) (types.Datum, error) {
	return sizeOf(s, catalog.Databases(s.Reader)...)
}

func sizeOf(s *pgcatalog.Source, databases ...*catalog.Entry) (types.Datum, error) {
	tx, ok := s.Reader.(visitor)
	if !ok {
		return nil, sqlerr.Unsupported("the size of a database here")
	}
	out := int64(len(databases)) * emptyDatabase
	for _, d := range databases {
		_ = tx.Visit(d.OID, func() error {
			for _, r := range s.Reader.Relations() {
				if r.Table != nil {
					out += roomOf(s, r).total()
				}
			}
			return nil
		})
	}
	return out, nil
}

var units = []string{"bytes", "kB", "MB", "GB", "TB", "PB"}

// sizePretty gives a size in the unit in which it has up to five digits.
func sizePretty(_ *core.Context, args []types.Datum) (types.Datum, error) {
	n, ok := args[0].(int64)
	if d, is := args[0].(*apd.Decimal); is {
		whole := new(apd.Decimal)
		if _, err := apd.BaseContext.WithPrecision(100).RoundToIntegralValue(whole, d); err != nil {
			return nil, err
		}
		var err error
		if n, err = whole.Int64(); err != nil {
			return nil, sqlerr.Unsupported("pg_size_pretty of a number this large")
		}
		if n < 10*1024 && n > -10*1024 {
			return types.FormatText(types.Numeric, d, nil) + " bytes", nil
		}
	} else if !ok {
		return nil, nil
	}
	const first, others = 10 * 1024, 20*1024 - 1
	if n < first && n > -first {
		return strconv.FormatInt(n, 10) + " bytes", nil
	}
	n /= 1 << 9 // twice the size in kB, to be rounded in the end
	unit := 1
	for ; unit < len(units)-1 && (n >= others || n <= -others); unit++ {
		n /= 1 << 10
	}
	if n < 0 {
		n--
	} else {
		n++
	}
	return strconv.FormatInt(n/2, 10) + " " + units[unit], nil
}

func sizeBytes(_ *core.Context, args []types.Datum) (types.Datum, error) {
	text := strings.TrimSpace(args[0].(string))
	end := strings.LastIndexAny(text, "0123456789.") + 1
	unit := strings.TrimSpace(text[end:])
	number, _, err := apd.NewFromString(strings.TrimSpace(text[:end]))
	if err != nil {
		return nil, sqlerr.New("22023", "invalid size: \"%s\"", args[0])
	}
	factor := int64(0)
	for i, name := range units {
		if strings.EqualFold(unit, name) || unit == "" && i == 0 {
			factor = 1 << (10 * i)
		}
	}
	if factor == 0 {
		return nil, sqlerr.New("22023", "invalid size: \"%s\"", args[0]).WithDetail("Invalid size unit: \"%s\".", unit).
			WithHint("Valid units are \"bytes\", \"kB\", \"MB\", \"GB\", \"TB\", and \"PB\".")
	}
	context := apd.BaseContext.WithPrecision(100)
	if _, err := context.Mul(number, number, apd.New(factor, 0)); err != nil {
		return nil, err
	}
	return types.Cast(number, types.Numeric, types.Int8, types.NoTypmod, types.Explicit, types.Env{})
}
