package drain

import (
	"context"
	"fmt"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/pgpool"
)

// oldestMajor is the driver's oldest version of PostgreSQL, and the first that has the role pg_checkpoint.
const oldestMajor = 15

// facts is what decides whether a server can be drained.
type facts struct {
	Major     int
	IsStandby bool
	WALLevel  string
	MaxSlots  int
	UsedSlots int
	// Holder is the process that has the drain's slot, or 0.
	Holder int
	// HasPermanentSlot is set if a slot has the drain's name, but isn't temporary. The driver ignores it.
	HasPermanentSlot bool
}

const factsSQL = `select json_build_object('Major', current_setting('server_version_num')::int / 10000, 'IsStandby', pg_is_in_recovery(),
	'WALLevel', current_setting('wal_level'), 'MaxSlots', current_setting('max_replication_slots')::int, 'UsedSlots', count(*),
	'Holder', max(active_pid) filter (where slot_name = $1 and temporary),
	'HasPermanentSlot', bool_or(slot_name = $1 and not temporary)) from pg_replication_slots`

// obstacle says why the server can't be drained, as a clause without its subject, or returns "".
func (f facts) obstacle(wantsPrimary bool) string {
	switch {
	case f.Major < oldestMajor:
		return fmt.Sprintf("runs PostgreSQL %d, but a drain needs %d or newer", f.Major, oldestMajor)
	case f.IsStandby && wantsPrimary:
		return "now leads to a standby; list the servers' own addresses, and try again"
	case f.Holder != 0:
		return fmt.Sprintf("is already draining, for the session with the process ID %d; wait until that drain has ended", f.Holder)
	case f.HasPermanentSlot:
		return fmt.Sprintf("has a permanent replication slot named %s, which is no drain; drop it with pg_drop_replication_slot", engine.DrainSlot)
	case f.WALLevel == "minimal":
		return "has wal_level = minimal, which allows no replication slot; set it to replica, which takes a restart"
	case f.UsedSlots >= f.MaxSlots:
		return fmt.Sprintf("has no free replication slot, with max_replication_slots = %d; drop a slot, or raise that setting, which takes a restart", f.MaxSlots)
	default:
		return ""
	}
}

const (
	replicates mesh.Privilege = "select format('ALTER ROLE %I REPLICATION', rolname) from pg_roles where rolname = current_user and not (rolreplication or rolsuper)"
	// hasRoles includes pg_read_all_stats, without which the server would silently hide the transactions of other roles.
	hasRoles mesh.Privilege = "select format('GRANT %s TO %I', r, current_user) from unnest('{pg_checkpoint, pg_read_all_stats}'::name[]) r where not pg_has_role(r, 'usage')"
)

// check fails if the session can't drain its server. It changes nothing.
func check(ctx context.Context, s *mesh.Server, wantsPrimary bool) error {
	// mesh.Connect has refused the other poolers.
	switch mode, err := pgpool.Detect(ctx, s.PgConn()); {
	case err != nil:
		return fmt.Errorf("%s: %w", s, err)
	case mode.IsPgpool():
		return fmt.Errorf("%s is the pooler Pgpool-II, whose session would keep the slot; list the servers' own addresses", s)
	}
	f, err := mesh.Value[facts](ctx, s, factsSQL, engine.DrainSlot)
	if err != nil {
		return err
	}
	if obstacle := f.obstacle(wantsPrimary); obstacle != "" {
		return fmt.Errorf("%s %s", s, obstacle)
	}
	var grants mesh.Grants
	err = grants.Need(ctx, s, replicates, hasRoles, mesh.OnRelations("SELECT", []string{"pg_stat_activity"}),
		mesh.Executes("pg_create_physical_replication_slot"), mesh.Executes("pg_drop_replication_slot"))
	if err != nil {
		return err
	}
	return grants.Err()
}
