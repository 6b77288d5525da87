package systems

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// monitoring are the functions that health checks and exporters call. A node answers as a primary
// that never was a standby and has no statistics to reset.
func monitoring() map[string]core.Code {
	position := ofBackend(func(b core.Backend, result types.OID, _ []types.Datum) (types.Datum, error) {
		return sysid.ID{OID: result, Number: b.Applied()}, nil
	})
	primary := core.Code{Fn: func(*core.Context, []types.Datum) (types.Datum, error) {
		return nil, sqlerr.New("55000", "recovery is not in progress").WithHint("Recovery control functions can only be executed during recovery.")
	}}
	void := always(types.Void{})
	return map[string]core.Code{
		"pg_current_wal_lsn": position, "pg_current_wal_insert_lsn": position, "pg_current_wal_flush_lsn": position,
		"pg_last_wal_receive_lsn": always(nil), "pg_last_wal_replay_lsn": always(nil), "pg_last_xact_replay_timestamp": always(nil),
		"pg_is_wal_replay_paused": primary, "pg_get_wal_replay_pause_state": primary, "pg_wal_replay_pause": primary, "pg_wal_replay_resume": primary,
		"pg_stat_reset": void, "pg_stat_clear_snapshot": void, "pg_stat_force_next_flush": void,
		"pg_stat_reset_single_table_counters": void, "pg_stat_reset_single_function_counters": void,
		"pg_reload_conf": always(true), "pg_jit_available": always(false),
	}
}
