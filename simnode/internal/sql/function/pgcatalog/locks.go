package pgcatalog

import (
	"cmp"
	"fmt"

	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// lockType is the column locktype. PostgreSQL shows a wait for a row as one for the transaction
// that has the row.
func lockType(c lock.Claim) string {
	switch {
	case c.Table != 0:
		return "relation"
	case c.Integers != 0:
		return "advisory"
	}
	return "transactionid"
}

func (s *Source) locks(to *rows) error {
	if s.Session == nil || s.Session.Activities == nil {
		return nil
	}
	virtual, numbers := map[uint32]types.Datum{}, map[uint32]types.Datum{}
	add := func(c lock.Claim, cells ...any) {
		if c.PID != 0 {
			cells = append(cells, "pid", int32(c.PID), "virtualtransaction", virtual[c.PID])
		}
		for _, mode := range c.Mode.Names() {
			to.add(append(cells, "mode", mode, "granted", !c.Waiting, "fastpath", false)...)
		}
	}
	for _, a := range s.Session.Activities() {
		own := lock.Claim{PID: a.PID, Mode: lock.TableExclusive}
		if virtual[a.PID] = fmt.Sprintf("%d/0", a.PID); !a.TxBegan.IsZero() {
			virtual[a.PID] = fmt.Sprintf("%d/%d", a.PID, a.Transactions)
			add(own, "locktype", "virtualxid", "virtualxid", virtual[a.PID])
		}
		if a.Transaction != 0 {
			numbers[a.PID] = sysid.ID{OID: types.XID, Number: a.Transaction}
			add(own, "locktype", "transactionid", "transactionid", numbers[a.PID])
		}
	}
	for _, c := range s.Session.Backend.Claims() {
		switch kind := lockType(c); {
		case c.Table != 0:
			add(c, "locktype", kind, "database", c.Database, "relation", c.Table)
		case c.Integers != 0:
			add(c, "locktype", kind, "database", c.Database, "classid", uint32(c.Key>>32), "objid", uint32(c.Key), "objsubid", c.Integers)
		default:
			c.Mode = lock.TableShare
			add(c, "locktype", kind, "transactionid", numbers[cmp.Or(c.Blockers...)])
		}
	}
	return nil
}
