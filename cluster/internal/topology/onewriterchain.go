package topology

import (
	"context"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// This file tells the middle of a one-way chain of pglogical or Spock from a member of a mesh, while other listed
// hosts haven't answered.
//
// Both read a slot and provide one, and no name or catalog says which server reads a slot. So the missing hosts
// count as its peers, and the writes wait, unless its links all work and one of two things shows otherwise. It has
// an idle physical slot for each missing host, as for a standby under Patroni. Or its subscriptions have the default
// of forward_origins, with which a peer would send its own changes back.
//
// The providers' addresses in the catalog prove nothing, because the program may list a provider by its proxy.

// chainSQL counts the idle physical slots, and names the extension's schema if the role may read its subscriptions.
// A refusal of that query would be in the server's log.
const chainSQL = "select (select pg_catalog.count(*) from pg_catalog.pg_replication_slots s where s.slot_type = 'physical' and not s.active), " +
	"(select n.nspname from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace " +
	"where n.nspname in ('pglogical', 'spock') and c.relname = 'subscription' " +
	"and pg_catalog.has_schema_privilege(n.oid, 'usage') and pg_catalog.has_table_privilege(c.oid, 'select') limit 1)"

// lookForChain sets nodestate.Evidence.IsChain in a probe that has brought a report.
func (e *elector) lookForChain(ctx context.Context, n *Node, c *inspector) error {
	e.mu.Lock()
	relays, evidence := e.member(n).relays, e.verdict.Evidence
	e.mu.Unlock()
	isDecided := evidence.HasTable || evidence.IsChain || e.topology.settings.Engine != "auto"
	if !relays || isDecided {
		return nil
	}
	missing := 0
	for _, o := range e.topology.all() {
		if o != n && o.state().IdentifiedAt.IsZero() {
			missing++
		}
	}
	if missing == 0 || !n.Profile().Members().Mesh {
		return nil
	}
	isChain, err := showsChain(ctx, c, missing)
	if isChain {
		e.update(func(time.Time) { e.verdict.Evidence.IsChain = true })
	}
	return err
}

// showsChain reports whether a server shows that a number of missing hosts aren't its peers.
func showsChain(ctx context.Context, c *inspector, missing int) (bool, error) {
	results, err := c.exec(ctx, chainSQL)
	row := onlyRow(results, 0)
	if err != nil || len(row) != 2 {
		return false, err
	}
	idleSlots, _ := strconv.Atoi(string(row[0]))
	if row[1] == nil || idleSlots >= missing {
		return idleSlots >= missing, nil
	}
	subscriptions := pgx.Identifier{string(row[1]), "subscription"}.Sanitize()
	results, err = c.exec(ctx, "select pg_catalog.bool_and(coalesce(s.sub_forward_origins = '{all}', false)) from "+subscriptions+" s")
	row = onlyRow(results, 0)
	return len(row) == 1 && string(row[0]) == "t", err
}

// relays reports whether a server both reads and provides changes, and all its links are connected.
func relays(r meshrecord.Report) bool {
	for _, slot := range r.Slots {
		if !slot.Active {
			return false
		}
	}
	return len(r.Slots) > 0 && len(r.Feeds) > 0 && r.Streams >= len(r.Feeds)
}
