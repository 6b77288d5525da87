package systems

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// monitoring are the functions that health checks and exporters call. A node has no statistics to
// reset, and one that takes writes answers as a primary that never was a standby.
func monitoring() map[string]core.Code {
	void := always(types.Void{})
	out := map[string]core.Code{
		"pg_stat_reset": void, "pg_stat_clear_snapshot": void, "pg_stat_force_next_flush": void,
		"pg_stat_reset_single_table_counters": void, "pg_stat_reset_single_function_counters": void,
		"pg_reload_conf": always(true), "pg_jit_available": always(false),
	}
	for _, name := range []string{"pg_current_wal_lsn", "pg_current_wal_insert_lsn", "pg_current_wal_flush_lsn"} {
		out[name] = walFunction(errWALLevel, applied, refuse(errInRecovery))
	}
	for _, name := range []string{"pg_control_checkpoint", "pg_walfile_name", "pg_walfile_name_offset", "pg_switch_wal"} {
		out[name] = walFunction(errWALLevel, absentFunction(name), absentFunction(name))
	}
	for name, standby := range map[string]walAnswer{
		"pg_last_wal_receive_lsn": applied, "pg_last_wal_replay_lsn": applied, "pg_last_xact_replay_timestamp": answer(nil),
	} {
		out[name] = walFunction(notOnAurora(name), answer(nil), standby)
	}
	for name, standby := range map[string]walAnswer{
		"pg_is_wal_replay_paused": answer(false), "pg_get_wal_replay_pause_state": answer("not paused"),
		"pg_wal_replay_pause": absentFunction("pg_wal_replay_pause"), "pg_wal_replay_resume": answer(types.Void{}),
	} {
		out[name] = walFunction(notOnAurora(name), refuse(errNoRecovery), standby)
	}
	return out
}

// walAnswer is what a function of the write-ahead log gives on one kind of node.
type walAnswer func(c *core.Context, result types.OID) (types.Datum, error)

// walFunction chooses by the kind of node. Aurora has no such log, and refuses.
func walFunction(onAurora func() error, writer, standby walAnswer) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return core.Code{Fn: func(c *core.Context, _ []types.Datum) (types.Datum, error) {
			switch {
			case c.Aurora() != nil:
				return nil, onAurora()
			case c.Standby():
				return standby(c, call.Result)
			default:
				return writer(c, call.Result)
			}
		}}
	}}
}

func applied(c *core.Context, result types.OID) (types.Datum, error) {
	if c.Backend == nil {
		return nil, sqlerr.Unsupported("a position in the log here")
	}
	return sysid.ID{OID: result, Number: c.Backend.Applied()}, nil
}

func answer(d types.Datum) walAnswer {
	return func(*core.Context, types.OID) (types.Datum, error) { return d, nil }
}

func refuse(why func() error) walAnswer {
	return func(*core.Context, types.OID) (types.Datum, error) { return nil, why() }
}

func absentFunction(name string) walAnswer {
	return refuse(func() error { return sqlerr.Unsupported("function " + name + "()") })
}

func notOnAurora(name string) func() error {
	return func() error { return sqlerr.New("0A000", "Function %s() is currently not supported for Aurora", name) }
}

func errWALLevel() error {
	return sqlerr.New("55000", "wal_level must be set to 'logical'").WithHint("WAL control functions cannot be executed when wal_level < logical.")
}

func errInRecovery() error {
	return sqlerr.New("55000", "recovery is in progress").WithHint("WAL control functions cannot be executed during recovery.")
}

func errNoRecovery() error {
	return sqlerr.New("55000", "recovery is not in progress").WithHint("Recovery control functions can only be executed during recovery.")
}
