package cluster

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// A wrapper of the driver may make settings on each new handle, and expects them to last as long
// as the handle. The handle has no server connection, so its session keeps the commands, and runs
// them on each connection that lacks them. A connection keeps the settings while it is idle. The
// topology resets it before it goes to a caller with other settings, or with none.

// handleSetup has the settings that outlast a session's Release. The zero value has none.
type handleSetup struct {
	commands *exchange.Setup
	// refused is set once a server has refused the commands, for example because a role is gone.
	refused bool
}

func (h *handleSetup) add(command exchange.Setting) {
	h.commands = h.commands.With(command)
}

// sessionUse is what ties a session to its connection at some time.
type sessionUse struct{ bound, dirty bool }

// lastStatement returns the class of the statement that has run last, or whose rows are open.
func (s *Session) lastStatement() *stmtclass.Info {
	if s.openOp != nil {
		return &s.openOp.Info
	}
	return &s.last.info
}

// keepSettings makes the settings of the statement that has just succeeded outlast Release. args
// are in text format, or nil if they have none. before is the session's use before the statement.
// Other state that the statement has left is reset as usual.
func (s *Session) keepSettings(ctx context.Context, sql string, args [][]byte, before sessionUse) error {
	s.onlySettings = false
	info := s.lastStatement()
	if args == nil || info.ControlsTx || info.Ambiguous || !s.lease.Held() || s.tx.active() || !s.conn.Reusable() {
		s.cluster.warnOfLostSetup()
		return nil
	}
	complete := true
	for command := range stmtclass.Commands(sql) {
		if stmtclass.IsSetting(command) {
			s.setup.add(exchange.Setting{SQL: command, Args: args})
			s.conn.RecordSetup(s.setup.commands)
		} else if stmtclass.Classify(command).Dirties(false) {
			complete = false
		}
	}
	if err := s.conn.RecheckSession(ctx); err != nil {
		return fmt.Errorf("anywriter: check the settings that a wrapper has made in Connect: %w", err)
	}
	switch {
	case !complete:
		s.cluster.warnOfLostSetup()
	case before.dirty, s.cluster.settings.ResetsStrictly() && info.Dirt != stmtclass.DirtSetting:
	case before.bound:
		s.dirty = false
		s.conn.ForgetServerSession()
	default: // the handle may become idle, and its first user may need another node
		s.dirty = false
		s.Release()
	}
	return nil
}

// applySetup makes the handle's settings on the session's connection, unless it has them.
func (s *Session) applySetup(ctx context.Context) error {
	if s.conn.Setup == s.setup.commands.Key() {
		return nil
	}
	err := s.conn.ApplySetup(ctx, s.setup.commands)
	if err == nil {
		return nil
	}
	s.setup.refused = s.setup.refused || pgerr.Code(err) != "" && !s.conn.PG.IsClosed()
	return fmt.Errorf("repeat the settings that a wrapper has made in Connect: %w", err)
}

// setupToRepeat returns the settings that must precede each transaction behind a pooler. Once the
// checkout has changed its server session, they could undo that change.
func (s *Session) setupToRepeat() *exchange.Setup {
	if s.dirty {
		return nil
	}
	return s.setup.commands
}

// setUpNextFlush gives the handle's settings to a flush that isn't sent by Exchange.Send.
func (s *Session) setUpNextFlush(ctx context.Context) error {
	if err := s.applySetup(ctx); err != nil {
		return err
	}
	return s.conn.RepeatSetup(ctx, s.setupToRepeat())
}

// setUpForRawUse gives the handle's settings to a connection that the application is about to get.
func (s *Session) setUpForRawUse(ctx context.Context) error {
	setUp := s.applySetup
	if s.tx.pending() { // BEGIN follows
		setUp = s.setUpNextFlush
	}
	err := setUp(ctx)
	if err == nil {
		return nil
	}
	node := s.Node()
	if s.conn.PG.IsClosed() {
		s.loseLease(err)
	}
	return asNotSent(node, err)
}

// releaseSetupSession is called when an attempt has failed, possibly before it has sent anything.
func (s *Session) releaseSetupSession(ctx context.Context) {
	if s.setup.commands == nil || !s.lease.Held() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	s.conn.ReleaseSetupSession(ctx)
}

// maySetAccessMode reports whether a statement or the handle's settings may have changed whether
// transactions are read-only.
func (s *Session) maySetAccessMode() bool { return s.accessModeSet || s.setup.commands.SetsReadOnly() }

// settingWarnings records which mistakes with settings a cluster has reported. The messages show
// nothing of the statement, whose values may be secret.
type settingWarnings struct{ lostSetup, unusedSetting atomic.Bool }

func (c *Cluster) warnOfLostSetup() {
	if c.settingWarnings.lostSetup.CompareAndSwap(false, true) {
		c.events.warnByDefault("a wrapper of the driver has changed a new connection's session in a way that lasts only for its first use. " +
			"The driver keeps SET and set_config with constants or parameters, outside a transaction; do anything else in Config.AfterConnect")
	}
}

// warnOfUnusedSetting is called when a checkout ends that has only made settings.
func (c *Cluster) warnOfUnusedSetting() {
	if c.settings.SessionReset != dsn.ResetOff && c.settingWarnings.unusedSetting.CompareAndSwap(false, true) {
		c.events.warnByDefault("a SET has had no effect, because the session is reset before its next use. " +
			"Put the setting in the data source name or in Config.AfterConnect, or run it on the sql.Conn or transaction that needs it")
	}
}

// SessionUse returns the argument for KeepSettings.
func (driverAPI) SessionUse(s *Session) sessionUse { return sessionUse{bound: s.bound, dirty: s.dirty} }

// ChangedSession reports whether the text of the last statement shows a change of the server session.
func (driverAPI) ChangedSession(s *Session) bool { return s.lastStatement().Dirties(false) }

// KeepSettings calls Session.keepSettings. The wrapper's Connect is still running, so the handle's
// age begins anew.
func (driverAPI) KeepSettings(ctx context.Context, s *Session, sql string, args [][]byte, before sessionUse) error {
	s.handle = s.cluster.topology.Follower().Reopen(s.handle, s.lease.Conn)
	return s.keepSettings(ctx, sql, args, before)
}

// SetupRefused reports whether a server has refused the settings of KeepSettings.
func (driverAPI) SetupRefused(s *Session) bool { return s.setup.refused }

// WarnOfLostSetup calls Cluster.warnOfLostSetup.
func (driverAPI) WarnOfLostSetup(c *Cluster) { c.warnOfLostSetup() }
