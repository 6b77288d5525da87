package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
)

// cutOffCheck is how often a statement that waits for the log looks whether the log can still
// arrive. It is as long as a statement waits for a read lease in strict mode.
const cutOffCheck = 250 * time.Millisecond

// newSnapshot returns the LSN that a new statement reads at. With simnode.read_after_write =
// cluster it first waits until the node has every commit that was answered before the call.
func (s *Session) newSnapshot(ctx context.Context) (txlog.LSN, error) {
	if s.cfg.SingleWriter.Standby && s.tx.isolation == setting.Serializable {
		return 0, sqlerr.New("0A000", "cannot use serializable mode in a hot standby").WithHint("You can use REPEATABLE READ instead.")
	}
	if s.cfg.Service != nil {
		s.cfg.Service.BeforeSnapshot(ctx, &s.env)
	}
	if s.settings.Cached.ReadsCluster && s.cfg.LogEnd != nil {
		if err := s.awaitLog(ctx, txlog.LSN(s.cfg.LogEnd())); err != nil {
			return 0, err
		}
	}
	return s.cfg.Node.Snapshot(ctx)
}

// awaitLog waits until the node has applied lsn. A node that lags takes as long as it needs. One
// that is cut off from the log fails with 57P03.
func (s *Session) awaitLog(ctx context.Context, lsn txlog.LSN) error {
	for s.cfg.Node.Applied() < lsn {
		waiting, cancel := context.WithTimeout(ctx, cutOffCheck)
		err := s.cfg.Node.WaitApplied(waiting, lsn)
		cancel()
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil && s.cfg.CutOff != nil && s.cfg.CutOff():
			return sqlerr.New("57P03", "the database system is not accepting connections").
				WithDetail("The node is cut off from the storage, and lacks commits of other nodes.")
		}
	}
	return nil
}
