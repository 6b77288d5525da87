package catalog

import "slices"

// NotNullConstraint is a NOT NULL as pg_constraint shows it: that of a column from version 18 on, and
// that of a domain from 17 on. The zero value stands for none. A command that gives a column NOT NULL may
// leave OID and Name empty, and they are filled in when the table is stored.
type NotNullConstraint struct {
	OID       uint32
	Name      string
	Inherited bool `json:",omitempty"` // only the table's parents define it
	NoInherit bool `json:",omitempty"`
	// NotValid is set if rows that are older than the constraint may have NULL.
	NotValid bool   `json:",omitempty"`
	Comment  string `json:",omitempty"`
}

// Is reports whether the constraint exists and has a name.
func (k NotNullConstraint) Is(name string) bool { return k.OID != 0 && k.Name == name }

// ForChild returns the constraint as an heir or a partition gets it.
func (k NotNullConstraint) ForChild() NotNullConstraint {
	if k.OID == 0 || k.NoInherit {
		return NotNullConstraint{}
	}
	return NotNullConstraint{Name: k.Name, Inherited: true}
}

// NotNullColumn finds the position of the column whose NOT NULL constraint has a name.
func (t *Table) NotNullColumn(constraint string) (int, bool) {
	i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.NotNullConstraint.Is(constraint) })
	return i, i >= 0
}

// PassesNotNull reports whether the table passes NOT NULL of a column on to its heirs and partitions.
func (t *Table) PassesNotNull(column string) bool {
	i, ok := t.Column(column)
	return ok && t.Columns[i].NotNull && !t.Columns[i].NotNullConstraint.NoInherit
}

// NotNullParents counts the parents that pass NOT NULL of a column on to the table.
func (t *Table) NotNullParents(r Reader, column string) int {
	return t.Inherits(r, (*Table).PassesNotNull, column)
}
