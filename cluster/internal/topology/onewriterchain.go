package topology

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/meshrecord"
	"github.com/anywriter/anywriter/internal/sliceset"
)

// This file tells the middle of a one-way chain of pglogical or Spock from a member of a mesh, while other listed
// hosts haven't answered.
//
// Both read a slot and provide one, and no name or catalog says which server reads a slot. So the missing hosts
// count as its peers, and the writes wait, unless its links all work and one of two things accounts for those hosts:
// it has an idle physical slot for each, as for a standby under Patroni, or its catalog names other providers.

// chainSQL counts the idle physical slots, and says whether the role may run engine.Members.Query. A refusal of that
// query would be in the server's log.
const chainSQL = "select (select pg_catalog.count(*) from pg_catalog.pg_replication_slots s where s.slot_type = 'physical' and not s.active), " +
	"pg_catalog.bool_and(pg_catalog.has_schema_privilege(n.oid, 'usage') and pg_catalog.has_table_privilege(c.oid, 'select')) " +
	"from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace where n.nspname in ('pglogical', 'spock') " +
	"and c.relname in ('node', 'node_interface', 'local_node', 'subscription', 'local_sync_status')"

// lookForChain sets nodestate.Evidence.IsChain in a probe that has brought a report.
func (e *elector) lookForChain(ctx context.Context, n *Node, c *inspector) error {
	e.mu.Lock()
	feeds, evidence := e.member(n).relayedFeeds, e.verdict.Evidence
	e.mu.Unlock()
	isDecided := evidence.HasTable || evidence.IsChain || e.topology.settings.Engine != "auto"
	if feeds == 0 || isDecided {
		return nil
	}
	var listed []string
	missing := 0
	for _, o := range e.topology.all() {
		listed = append(listed, o.addr)
		if o != n && o.state().IdentifiedAt.IsZero() {
			missing++
		}
	}
	members := n.Profile().Members()
	if missing == 0 || !members.Mesh {
		return nil
	}
	results, err := c.exec(ctx, chainSQL)
	row := onlyRow(results, 0)
	if err != nil || len(row) != 2 {
		return err
	}
	idleSlots, _ := strconv.Atoi(string(row[0]))
	isChain := idleSlots >= missing
	if mayReadCatalog := string(row[1]) == "t"; !isChain && mayReadCatalog {
		if results, err = c.exec(ctx, members.Query); err != nil {
			return err
		}
		isChain = len(results) == 1 && namesOtherProviders(results[0].Rows, feeds, n.addr, listed)
	}
	if isChain {
		e.update(func(time.Time) { e.verdict.Evidence.IsChain = true })
	}
	return nil
}

// relayedFeeds returns the number of a server's feeds if it provides changes too, and all its links are connected.
// Otherwise it returns 0.
func relayedFeeds(r meshrecord.Report) int {
	for _, slot := range r.Slots {
		if !slot.Active {
			return 0
		}
	}
	if len(r.Slots) == 0 || r.Streams < len(r.Feeds) {
		return 0
	}
	return len(r.Feeds)
}

// namesOtherProviders reports whether the rows of engine.Members.Query have a provider for each feed, and none is
// listed. That counts only if the catalog spells the server's own address as the program does.
func namesOtherProviders(rows [][][]byte, feeds int, own string, listed []string) bool {
	spellsAlike, others := false, 0
	for _, row := range rows {
		if len(row) != 5 {
			return false
		}
		switch addrs, isSelf := dsn.Addresses(string(row[0])), string(row[3]) == "t"; {
		case isSelf:
			spellsAlike = slices.Contains(addrs, own)
		case len(addrs) == 0 || sliceset.Overlap(addrs, listed):
			return false
		default:
			others++
		}
	}
	return spellsAlike && others >= feeds
}
