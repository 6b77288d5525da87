package dml

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A subscriber finds an updated or deleted row by the table's replica identity. So PostgreSQL refuses those
// actions on a published table that has none. It looks at each run, also of a prepared statement.

// checkIdentity is called before a command that may "update" or "delete" rows of t. part is the partition or the
// view that the command names, or nil.
//
// PostgreSQL looks at the partitions that its plan hasn't pruned. Here a command fails at once if all partitions
// refuse it, and otherwise at the first row of one that does.
func (r *run) checkIdentity(t, part *catalog.Table, action string) (err error) {
	if t.Partition == nil {
		return r.identityError(t, action)
	}
	if part != nil && part.IsPart() {
		t = part
	}
	if !r.mayBePublished() {
		return nil
	}
	for _, leaf := range t.Leaves(r.Tx) {
		refusal := r.identityError(leaf, action)
		if refusal == nil {
			return nil
		}
		err = cmp.Or(err, refusal)
	}
	return err
}

// checkIdentityOfPart is called for each row that is changed, and looks at its partition if it has one.
func (r *run) checkIdentityOfPart(t *catalog.Table, row types.Row, action string) error {
	for _, leaf := range r.refusingParts(t, action) {
		if in, err := r.inPart(leaf, row); err != nil || in {
			return cmp.Or(err, r.identityError(leaf, action))
		}
	}
	return nil
}

// refusingParts returns the partitions of a table that refuse an action. It looks once in a statement.
func (r *run) refusingParts(t *catalog.Table, action string) []*catalog.Table {
	if t.Partition == nil {
		return nil
	}
	key := publishedAction{t, action}
	refusing, ok := r.unidentified[key]
	if ok {
		return refusing
	}
	if r.mayBePublished() {
		refusing = slices.DeleteFunc(t.Leaves(r.Tx), func(leaf *catalog.Table) bool { return r.identityError(leaf, action) == nil })
	}
	if r.unidentified == nil {
		r.unidentified = map[publishedAction][]*catalog.Table{}
	}
	r.unidentified[key] = refusing
	return refusing
}

// publishedAction is "update" or "delete" on a table.
type publishedAction struct {
	table  *catalog.Table
	action string
}

func (r *run) mayBePublished() bool { return catalog.Entries(r.Tx, catalog.ClassPublication) != nil }

// identityError returns the error for an action on a table without partitions, or nil.
func (r *run) identityError(t *catalog.Table, action string) error {
	lacksIdentity := t.Replica != 'f' && t.IdentityIndex() == nil
	isUnpublishable := r.Values.Version >= pgdata.V18 && hasGeneratedIdentity(t)
	if !lacksIdentity && !isUnpublishable {
		return nil
	}
	sends := func(e *catalog.Entry) bool {
		return e.Publishes(action) && slices.ContainsFunc(t.Lineage(r.Tx), e.Lists)
	}
	if !slices.ContainsFunc(catalog.Entries(r.Tx, catalog.ClassPublication), sends) {
		return nil
	}
	verb, doing := "update", "updating"
	if action == "delete" {
		verb, doing = "delete from", "deleting from"
	}
	if isUnpublishable {
		return sqlerr.New("42P10", "cannot %s table \"%s\"", verb, t.Name).
			WithDetail("Replica identity must not contain unpublished generated columns.")
	}
	return sqlerr.New("55000", "cannot %s table \"%s\" because it does not have a replica identity and publishes %ss", verb, t.Name, action).
		WithHint("To enable %s the table, set REPLICA IDENTITY using ALTER TABLE.", doing)
}

// hasGeneratedIdentity reports whether a generated column is part of the table's replica identity.
func hasGeneratedIdentity(t *catalog.Table) bool {
	ix := t.IdentityIndex()
	for i := range t.Columns {
		if t.Columns[i].Generated != "" && (t.Replica == 'f' || ix != nil && slices.Contains(ix.Columns, i)) {
			return true
		}
	}
	return false
}
