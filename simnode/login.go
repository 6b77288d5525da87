package simnode

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/node"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
)

// withNewest calls f with the newest catalog that a node has, unless none runs.
func (s *Sim) withNewest(f func(catalog.Reader)) {
	var newest *node.Node
	for _, n := range s.Nodes() {
		if p := n.process.Load(); p != nil && (newest == nil || p.node.Applied() > newest.Applied()) {
			newest = p.node
		}
	}
	if newest == nil {
		return
	}
	txn := newest.Begin(mvcc.ReadCommitted, true)
	defer txn.Finish()
	txn.SetSnapshot(newest.Applied())
	f(txn)
}

// admitCreated judges the login of a role that CREATE ROLE has made.
func (s *Sim) admitCreated(name string) (refusal *sqlerr.Error, known bool) {
	s.withNewest(func(r catalog.Reader) {
		role := catalog.StoredRole(r, name)
		if known = role != nil; known && !role.Login {
			refusal = sqlerr.Fatal("28000", "role \"%s\" is not permitted to log in", name)
		}
	})
	return refusal, known
}

// mayConnect is 42501 if a role lacks CONNECT on a database. It leaves a missing one to the session.
func (s *Sim) mayConnect(role, database string) (refusal error) {
	s.withNewest(func(r catalog.Reader) {
		if d, err := catalog.FindDatabase(r, database); err == nil && !privilege.Of(r, role).Has(privilege.OnDatabase(d), "c") {
			refusal = sqlerr.Fatal("42501", "permission denied for database \"%s\"", database).WithDetail("User does not have CONNECT privilege.")
		}
	})
	return refusal
}
