package dml

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// As in PostgreSQL, the detail of a constraint's error has only values that the user may read, or that the
// statement has supplied. A user to whom the table's policies apply gets no values at all.

// MayShow reports whether an error may show a user the values of some columns of a table. A negative
// column is an expression, which needs SELECT on the whole table.
func MayShow(r catalog.Reader, user string, t *catalog.Table, columns []int) bool {
	names := make([]string, len(columns))
	for i, c := range columns {
		if c >= 0 {
			names[i] = t.Columns[c].Name
		}
	}
	_, secured := t.PoliciesFor(r, user)
	return !secured && privilege.Of(r, user).RequireColumns(t, "r", names) == nil
}

// showsKey is MayShow for the run's user.
func (r *run) showsKey(t *catalog.Table, columns []int) bool {
	return r.isAction || MayShow(r.Tx, r.env.User, t, columns)
}

// failingRow returns the detail for a row of t that violates a constraint, or "".
func (r *run) failingRow(t *catalog.Table, row types.Row) string {
	target, supplied := r.targetOf(t)
	if r.showsKey(target, []int{-1}) {
		return fmt.Sprintf("Failing row contains (%s).", r.rowText(t.Columns, row))
	}
	if _, secured := target.PoliciesFor(r.Tx, r.env.User); secured {
		return ""
	}
	var names, values []string
	for i, c := range target.Columns {
		at, ok := t.Column(c.Name)
		if ok && (slices.Contains(supplied, c.Name) || r.showsKey(target, []int{i})) {
			names, values = append(names, c.Name), append(values, r.rowText(t.Columns[at:], row[at:at+1]))
		}
	}
	if names == nil {
		return ""
	}
	return fmt.Sprintf("Failing row contains (%s) = (%s).", strings.Join(names, ", "), strings.Join(values, ", "))
}

// targetOf returns the table by whose name the statement writes a row of t, and the columns that it assigns.
// That is t, or a table above it. Under a view it is the view's table.
func (r *run) targetOf(t *catalog.Table) (target *catalog.Table, supplied []string) {
	target = t
	for _, n := range r.needs {
		switch {
		case n.Table == nil, n.Rights != "a" && n.Rights != "w":
		case n.Table.Kind() == catalog.KindView:
			supplied = append(supplied, n.Columns...)
		case descendsFrom(r.Tx, t, n.Table.OID):
			target, supplied = n.Table, append(supplied, n.Columns...)
		}
	}
	return target, supplied
}

// descendsFrom reports whether t is the table with an OID, or a partition or an heir of it at any depth.
func descendsFrom(r catalog.Reader, t *catalog.Table, oid uint32) bool {
	return t.OID == oid || slices.ContainsFunc(catalog.Tables(r, t.Parents), func(parent *catalog.Table) bool { return descendsFrom(r, parent, oid) })
}

// maxFieldChars is how much of a value PostgreSQL shows in a failing row.
const maxFieldChars = 64

func (r *run) rowText(columns []catalog.Column, row types.Row) string {
	parts := make([]string, len(row))
	for i, d := range row {
		if columns[i].Virtual {
			parts[i] = "virtual"
			continue
		}
		if d == nil {
			parts[i] = "null"
			continue
		}
		if r.env.TextFits(d) != nil {
			parts[i] = "..."
			continue
		}
		parts[i] = types.FormatText(columns[i].Type, d, r.env.Location)
		if chars := []rune(parts[i]); len(parts[i]) > maxFieldChars && len(chars) > maxFieldChars {
			parts[i] = string(chars[:maxFieldChars]) + "..."
		}
	}
	return strings.Join(parts, ", ")
}

// foreignKeyText begins the detail of a foreign key's error: "Key (a, b)=(1, x)", or only "Key". PostgreSQL
// checks the key as the statement's user, even if an action has changed it.
func (r *run) foreignKeyText(t *catalog.Table, columns []int, row types.Row) string {
	if !MayShow(r.Tx, r.env.User, t, columns) {
		return "Key"
	}
	names, texts := make([]string, len(columns)), make([]string, len(columns))
	for i, c := range columns {
		names[i], texts[i] = t.Columns[c].Name, types.FormatText(t.Columns[c].Type, row[c], r.env.Location)
	}
	return "Key (" + strings.Join(names, ", ") + ")=(" + strings.Join(texts, ", ") + ")"
}
