package catalog

import (
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// firstAuroraOID begins a range that PostgreSQL's releases leave unused.
const firstAuroraOID = 9900

// AuroraFunctions returns what Aurora PostgreSQL adds to pg_catalog, if r reads such a
// server. The result must not be changed.
func AuroraFunctions(r Reader) []*Function {
	if server, ok := r.(interface{ Aurora() bool }); ok && server.Aurora() {
		return auroraFunctions()
	}
	return nil
}

// auroraFunction returns the one of AuroraFunctions that matches, or nil.
func auroraFunction(r Reader, match func(*Function) bool) []*Function {
	all := AuroraFunctions(r)
	for i, f := range all {
		if match(f) {
			return all[i : i+1 : i+1]
		}
	}
	return nil
}

// column is a parameter for output.
type column struct {
	name string
	of   types.OID
}

// The signatures follow the Amazon Aurora User Guide, "Aurora PostgreSQL functions reference".
var auroraFunctions = sync.OnceValue(func() (all []*Function) {
	add := func(name string, result types.OID, args []types.OID, out ...column) {
		p := pgdata.Proc{
			OID: firstAuroraOID + uint32(len(all)), Name: name, Source: name, Kind: 'f', Volatility: 'v', Strict: true,
			Args: args, Result: result, ReturnsSet: out != nil, Modes: strings.Repeat("o", len(out)),
		}
		for _, c := range out {
			p.AllArgs, p.Names = append(p.AllArgs, c.of), append(p.Names, c.name)
		}
		all = append(all, &Function{Proc: p, Schema: SchemaCatalog, Language: "c", Body: name})
	}
	const text, int4, int8, float4, float8, instant = types.Text, types.Int4, types.Int8, types.Float4, types.Float8, types.Timestamptz
	add("aurora_version", text, nil)
	add("aurora_db_instance_identifier", text, nil)
	add("aurora_replica_status", types.RecordOID, nil,
		column{"server_id", text}, column{"session_id", text},
		column{"durable_lsn", int8}, column{"highest_lsn_rcvd", int8}, column{"current_read_lsn", int8},
		column{"cur_replay_latency_in_usec", int8}, column{"active_txns", int4}, column{"is_current", types.Bool},
		column{"last_transport_error", int4}, column{"last_error_timestamp", instant}, column{"last_update_timestamp", instant},
		column{"feedback_xmin", types.XID}, column{"feedback_epoch", int4}, column{"replica_lag_in_msec", float4},
		column{"log_stream_speed_in_kib_per_second", float4}, column{"log_buffer_sequence_number", int8},
		column{"oldest_read_view_trx_id", int8}, column{"oldest_read_view_lsn", int8},
		column{"pending_read_ios", int4}, column{"read_ios", int4}, column{"iops", int4}, column{"cpu", float4})
	add("aurora_show_volume_status", types.RecordOID, nil, column{"disks", int4}, column{"nodes", int4})
	add("aurora_inject_crash", types.VoidOID, []types.OID{text})
	add("aurora_inject_replica_failure", types.VoidOID, []types.OID{float8, int4, text})
	add("aurora_inject_disk_failure", types.VoidOID, []types.OID{float8, int4, types.Bool, int4})
	add("aurora_inject_disk_congestion", types.VoidOID, []types.OID{float8, int4, types.Bool, int4, float8, float8})
	return all
})
