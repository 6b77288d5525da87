package systems

import (
	"cmp"
	"iter"
	"math"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/xact"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// transactions are the functions of transactions' numbers, as bigint or as xid8, and those
// that end what another session does.
func transactions() map[string]core.Code {
	number := func(assign bool) core.Code {
		return ofBackend(func(b core.Backend, result types.OID, _ []types.Datum) (types.Datum, error) {
			return numberAs(result, b.TransactionNumber(assign)), nil
		})
	}
	signal := func(terminate bool) core.Code {
		return ofBackend(func(b core.Backend, _ types.OID, args []types.Datum) (types.Datum, error) {
			return b.Signal(args[0].(int32), terminate), nil
		})
	}
	untracked := core.Code{Fn: func(*core.Context, []types.Datum) (types.Datum, error) {
		return nil, sqlerr.New("55000", "could not get commit timestamp data").
			WithHint("Make sure the configuration parameter \"track_commit_timestamp\" is set.")
	}}
	return map[string]core.Code{
		"pg_current_xact_id": onWriter("pg_current_xact_id", number(true)), "pg_current_xact_id_if_assigned": number(false),
		"pg_cancel_backend": signal(false), "pg_terminate_backend": signal(true),
		"pg_xact_commit_timestamp": untracked, "pg_xact_commit_timestamp_origin": untracked, "pg_last_committed_xact": untracked,
		"pg_xact_status": ofBackend(transactionStatus), "pg_blocking_pids": ofBackend(blockingPIDs),
		"pg_current_snapshot": ofBackend(func(b core.Backend, result types.OID, _ []types.Datum) (types.Datum, error) {
			s := b.TransactionSnapshot()
			s.OID = result
			return s, nil
		}),
		"xid_age":          ofBackend(transactionAge),
		"pg_snapshot_xmin": snapshotEnd(func(s sysid.Snapshot) uint64 { return s.Min }),
		"pg_snapshot_xmax": snapshotEnd(func(s sysid.Snapshot) uint64 { return s.Max }),
		"pg_snapshot_xip":  {Bind: snapshotRunning},
		"pg_visible_in_snapshot": {Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return args[1].(sysid.Snapshot).Sees(numberIn(args[0])), nil
		}},
	}
}

// onWriter makes a result of ofBackend a function that a standby refuses.
func onWriter(name string, code core.Code) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		fn := code.Bind(call).Fn
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			if c.Standby() {
				return nil, sqlerr.New("25006", "cannot execute %s() during recovery", name)
			}
			return fn(c, args)
		}}
	}}
}

// ofBackend makes a function that needs a session, and the type of its result.
func ofBackend(fn func(b core.Backend, result types.OID, args []types.Datum) (types.Datum, error)) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			if c.Backend == nil {
				return nil, sqlerr.Unsupported("a function of transactions or sessions here")
			}
			return fn(c.Backend, call.Result, args)
		}}
	}}
}

// numberAs gives a transaction's number as a value of a type; NULL for 0.
func numberAs(oid types.OID, n uint64) types.Datum {
	switch {
	case n == 0:
		return nil
	case oid == types.XID8:
		return sysid.ID{OID: oid, Number: n}
	}
	return int64(n)
}

func numberIn(d types.Datum) uint64 {
	if id, ok := d.(sysid.ID); ok {
		return id.Number
	}
	return uint64(d.(int64))
}

func transactionStatus(b core.Backend, _ types.OID, args []types.Datum) (types.Datum, error) {
	n := numberIn(args[0])
	if n == 0 {
		return nil, nil
	}
	if status := b.TransactionStatus(n); status != "" {
		return status, nil
	}
	return nil, sqlerr.New("22023", "transaction ID %d is in the future", n)
}

// transactionAge counts the transactions since one. The special numbers are older than all.
func transactionAge(b core.Backend, _ types.OID, args []types.Datum) (types.Datum, error) {
	n := numberIn(args[0])
	if n < xact.First {
		return int32(math.MaxInt32), nil
	}
	return int32(cmp.Or(b.TransactionNumber(false), b.TransactionSnapshot().Max) - n), nil
}

func snapshotEnd(end func(sysid.Snapshot) uint64) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
			return numberAs(call.Result, end(args[0].(sysid.Snapshot))), nil
		}}
	}}
}

func snapshotRunning(call core.Call) core.Code {
	return core.Code{Rows: func(_ *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			for _, n := range args[0].(sysid.Snapshot).Running {
				if !yield(numberAs(call.Result, n), nil) {
					return
				}
			}
		}
	}}
}

func blockingPIDs(b core.Backend, _ types.OID, args []types.Datum) (types.Datum, error) {
	var out []types.Datum
	for _, c := range b.Claims() {
		for _, pid := range c.Blockers {
			if int32(c.PID) == args[0] {
				out = append(out, int32(pid))
			}
		}
	}
	return types.NewArray(types.Int4, out), nil
}
