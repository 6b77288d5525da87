package tree

import "github.com/anywriter/anywriter/simnode/internal/value/types"

// The numbers of the columns that every stored table has without naming them, for
// Column.Attr.
const (
	CTID     = -1
	XMin     = -2
	XMax     = -4
	TableOID = -6
)

// SystemColumn describes one of them. Absent ones have no value in the cluster.
type SystemColumn struct {
	Attr   int
	T      types.OID
	Absent bool
}

// SystemColumns are all, by name.
var SystemColumns = map[string]SystemColumn{
	"ctid":     {Attr: CTID, T: types.TID},
	"xmin":     {Attr: XMin, T: types.XID},
	"cmin":     {Attr: -3, T: types.CID, Absent: true},
	"xmax":     {Attr: XMax, T: types.XID},
	"cmax":     {Attr: -5, T: types.CID, Absent: true},
	"tableoid": {Attr: TableOID, T: types.OidOID},
}

// SystemName is the name of such a column.
func SystemName(attr int) string {
	for name, c := range SystemColumns {
		if c.Attr == attr {
			return name
		}
	}
	return ""
}

// TableOIDColumn returns the column tableoid if the expression is what the analysis puts in its place, and
// otherwise nil. That is a CASE which gives NULL for a row without a ctid, and else the OID of a table.
func (e *Case) TableOIDColumn() *Column {
	if _, isConstant := e.Else.(*Const); !isConstant || e.T != types.OidOID {
		return nil
	}
	absent, ok := e.Whens[0].Cond.(*IsNull)
	if !ok {
		return nil
	}
	row, ok := absent.Arg.(*Column)
	if !ok || row.Attr != CTID {
		return nil
	}
	column := *row
	column.T, column.Attr = types.OidOID, TableOID
	return &column
}
