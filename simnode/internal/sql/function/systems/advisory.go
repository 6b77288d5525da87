package systems

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/advisory"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// locks are the functions of advisory locks, and those that number transactions.
func locks() map[string]core.Code {
	out := transactions()
	for _, suffix := range []string{"_int8", "_int4"} {
		for _, name := range []string{"lock", "lock_shared", "xact_lock", "xact_lock_shared"} {
			r := advisory.Request{Shared: strings.HasSuffix(name, "shared"), Tx: strings.HasPrefix(name, "xact")}
			out["pg_try_advisory_"+name+suffix] = takeLock(r)
			r.Wait = true
			out["pg_advisory_"+name+suffix] = takeLock(r)
		}
		out["pg_advisory_unlock"+suffix] = unlock("ExclusiveLock", false)
		out["pg_advisory_unlock_shared"+suffix] = unlock("ShareLock", true)
	}
	out["pg_isolation_test_session_is_blocked"] = ofBackend(isBlocked)
	out["pg_advisory_unlock_all"] = withLocks(func(_ *core.Context, s *advisory.Session, _ []types.Datum) (types.Datum, error) {
		s.UnlockAll()
		return types.Void{}, nil
	})
	return out
}

// withLocks is the code of a function that needs the session's locks.
func withLocks(f func(c *core.Context, s *advisory.Session, args []types.Datum) (types.Datum, error)) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		if c.Advisory == nil {
			return nil, sqlerr.Unsupported("an advisory lock here")
		}
		return f(c, c.Advisory, args)
	}}
}

// lockID names a lock by one bigint or by two integers.
func lockID(args []types.Datum) advisory.ID {
	if len(args) == 1 {
		return advisory.ID{Key: args[0].(int64)}
	}
	return advisory.ID{Pair: true, Key: int64(args[0].(int32))<<32 | int64(uint32(args[1].(int32)))}
}

func takeLock(r advisory.Request) core.Code {
	return withLocks(func(c *core.Context, s *advisory.Session, args []types.Datum) (types.Datum, error) {
		r := r
		r.ID, r.Timeout = lockID(args), c.LockTimeout
		ok, err := s.Lock(c.Ctx, r)
		switch {
		case err != nil:
			return nil, err
		case r.Wait:
			return types.Void{}, nil
		}
		return ok, nil
	})
}

func unlock(mode string, shared bool) core.Code {
	return withLocks(func(c *core.Context, s *advisory.Session, args []types.Datum) (types.Datum, error) {
		ok := s.Unlock(lockID(args), shared)
		if !ok && c.Notice != nil {
			warning := sqlerr.New("01000", "you don't own a lock of type %s", mode)
			warning.Severity = "WARNING"
			c.Notice(warning)
		}
		return ok, nil
	})
}

// isBlocked reports whether a session waits for one of some others.
func isBlocked(b core.Backend, _ types.OID, args []types.Datum) (types.Datum, error) {
	among := args[1].(*types.Array).Items
	if slices.Contains(among, nil) {
		return nil, sqlerr.New("XX000", "array must not contain nulls")
	}
	return slices.ContainsFunc(b.Claims(), func(c lock.Claim) bool {
		return int32(c.PID) == args[0] && slices.ContainsFunc(c.Blockers, func(pid uint32) bool {
			return slices.Contains(among, types.Datum(int32(pid)))
		})
	}), nil
}
