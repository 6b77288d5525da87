package relation

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// makeTemporal turns the index of a new key into that of a key WITHOUT OVERLAPS. As in PostgreSQL, that is an
// exclusion constraint with && on the last column, and = on the others.
func (d *draft) makeTemporal(ix *newIndex, k *ast.Constraint) error {
	last := k.Columns[len(k.Columns)-1]
	i, _ := d.Column(last)
	switch kind := d.Meaning().Values.Info(d.Meaning().Values.BaseType(d.Columns[i].Type)).Kind; {
	case kind != 'r' && kind != 'm':
		return sqlerr.New("42804", "column \"%s\" in WITHOUT OVERLAPS is not a range or multirange type", last).At(k.Position())
	case len(k.Columns) < 2:
		return sqlerr.New("42601", "constraint using WITHOUT OVERLAPS needs at least two columns")
	case k.NullsNotDistinct:
		return sqlerr.Unsupported("WITHOUT OVERLAPS with NULLS NOT DISTINCT")
	case d.Partition != nil:
		return sqlerr.Unsupported("WITHOUT OVERLAPS on a partitioned table or a partition")
	}
	ix.Temporal = catalog.TemporalUnique
	if ix.Primary {
		ix.Temporal = catalog.TemporalPrimary
	}
	ix.Unique, ix.Primary, ix.Method = false, false, "gist"
	ix.Operators = append(slices.Repeat([]string{"="}, len(k.Columns)-1), "&&")
	return nil
}
