package simnode

import (
	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/node"
	"github.com/anywriter/anywriter/simnode/internal/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
)

// admitCreated judges the login of a role that CREATE ROLE has made, by the newest catalog that a
// node has.
func (s *Sim) admitCreated(name string) (refusal *sqlerr.Error, known bool) {
	var newest *node.Node
	for _, n := range s.nodes {
		if p := n.process.Load(); p != nil && (newest == nil || p.node.Applied() > newest.Applied()) {
			newest = p.node
		}
	}
	if newest == nil {
		return nil, false
	}
	txn := newest.Begin(mvcc.ReadCommitted, true)
	defer txn.Finish()
	txn.SetSnapshot(newest.Applied())
	switch role := catalog.StoredRole(txn, name); {
	case role == nil:
		return nil, false
	case !role.Login:
		return sqlerr.Fatal("28000", "role \"%s\" is not permitted to log in", name), true
	case !privilege.Of(txn, name).Has(privilege.OnDatabase(txn, ""), "c"):
		return sqlerr.Fatal("42501", "permission denied for database \"postgres\""), true
	}
	return nil, true
}
