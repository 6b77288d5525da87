package catalog

import (
	"cmp"
	"slices"
	"strings"
)

// Lists reports whether a publication names a table, or is one of all tables that can be published.
func (e *Entry) Lists(t *Table) bool {
	isLogged := t.View == nil && !t.Unlogged && !IsTemporary(t.Schema)
	return slices.Contains(e.OIDs, t.OID) || isLogged && IsOn(e.Options, "all")
}

// Publishes reports whether a publication sends an action: insert, update, delete or truncate.
func (e *Entry) Publishes(action string) bool {
	return strings.Contains(Option(e.Options, "publish"), action)
}

// IdentityIndex returns the index whose key is the table's replica identity, or nil.
func (t *Table) IdentityIndex() *Index {
	ix := t.Index(t.ReplicaIndex)
	if cmp.Or(t.Replica, 'd') == 'd' {
		ix = t.DeclaredPrimary()
	}
	if ix == nil || ix.Deferrable {
		return nil
	}
	return ix
}
