package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
)

// Env is what a program sees of its session.
type Env = dml.Env

// initEnv fills what stays the same for the whole session.
func (s *Session) initEnv() {
	s.seqs = s.cfg.Sequences.NewSession(sequenceHost{s}, s.database)
	s.env.Notice = s.notice
	s.env.Memory = memory.NewBudget(s.cfg.StatementMemoryBytes)
	s.env.Host = host{s}
	s.joinLocks()
	s.env.Sequences = s.seqs
	s.env.User, s.env.SessionUser = s.start.User, s.start.User
	s.env.Database = s.start.Database
	s.env.Roles = s.cfg.Roles
	s.env.BackendPID = s.start.PID
	s.env.Setting = s.currentSetting
	s.env.SetSetting, s.env.ResetSetting = s.setConfig, s.resetConfig
	s.env.Notify = s.notify
	s.env.Listening = s.listeningChannels
	s.env.Settings, s.env.Activities = s.listSettings, s.listActivities
	s.env.Statements, s.env.Cursors = s.listStatements, s.listCursors
	s.env.Nextval = s.nextval
	s.env.Currval = s.currval
	s.env.Lastval = s.seqs.Lastval
	s.env.Setval = s.setval
	s.env.Backend = backend{s}
	s.env.Rand, s.env.Clock = s.cfg.Random, s.cfg.Now
	if s.cfg.Service != nil {
		s.cfg.Service.InitEnv(&s.env)
	}
}

// refreshEnv fills what may change with each statement.
func (s *Session) refreshEnv(ctx context.Context) {
	s.env.Ctx = ctx
	s.env.Memory.Begin()
	s.env.TxTime = s.tx.began
	s.env.StmtTime = s.now()
	s.refreshSettings()
}

// refreshSettings fills what follows the settings, which a function can change.
func (s *Session) refreshSettings() {
	s.env.Replica = s.settings.Cached.Replica
	s.env.Strings = s.settings.Cached.Strings
	s.followRoles()
	s.env.LockTimeout = s.settings.Cached.LockTimeout
	s.env.Location, s.env.Times = s.settings.Cached.Style.Location, s.settings.Cached.Style.Times
	s.env.Path = s.path()
}

// currentSetting is current_setting().
func (s *Session) currentSetting(name string) (string, bool) {
	_, value, err := s.show(name)
	return value, err == nil
}

// listSettings is what pg_settings shows.
func (s *Session) listSettings() []core.Setting {
	var out []core.Setting
	for _, row := range s.allSettings() {
		out = append(out, core.Setting{Name: row[0].(string), Value: row[1].(string), Description: row[2].(string)})
	}
	return out
}

// resetConfig is set_config() with NULL for the value.
func (s *Session) resetConfig(name string, local bool) (string, error) {
	if err := s.checkSetting(name, local); err != nil {
		return "", err
	}
	if err := s.reset(name, local); err != nil {
		return "", err
	}
	return s.takeEffect(name)
}

// setConfig is set_config().
func (s *Session) setConfig(name, value string, local bool) (string, error) {
	if err := s.checkSetting(name, local); err != nil {
		return "", err
	}
	if err := s.assign(name, value, local); err != nil {
		return "", err
	}
	return s.takeEffect(name)
}

// takeEffect lets the running statement see a changed setting, and gives its value.
func (s *Session) takeEffect(name string) (string, error) {
	s.refreshSettings()
	_, value, err := s.show(name)
	return value, err
}

const (
	// asideWait outlasts another session's commit. A lock that is held longer may be the session's own.
	asideWait = 100 * time.Millisecond
	// asideAttempts lets some dozen sessions of a node contend for one descriptor.
	asideAttempts = 50
)

// aside runs write in a transaction of its own and commits that. It starts again if another
// session of the node has come first.
func (s *Session) aside(ctx context.Context, write func(*mvcc.Txn) error) error {
	for attempt := 1; ; attempt++ {
		side := s.newTxn(mvcc.ReadCommitted, false)
		side.Locks.SetTimeout(asideWait)
		proposed, err := s.runAside(ctx, side, write)
		if proposed || !sqlerr.HasCode(err, "40001") || attempt == asideAttempts || ctx.Err() != nil {
			return err
		}
	}
}

// runAside calls f with a new transaction at a new snapshot, and commits what f has written. It ends
// the transaction in any case. proposed says that err is the result of the commit.
func (s *Session) runAside(ctx context.Context, side *mvcc.Txn, f func(*mvcc.Txn) error) (proposed bool, err error) {
	lsn, err := s.cfg.Node.Snapshot(ctx)
	if err == nil {
		side.SetSnapshot(lsn)
		err = f(side)
	}
	if err != nil || !side.HasWrites() {
		side.Finish()
		return false, err
	}
	_, err = s.cfg.Node.Commit(s.base, side)
	return true, err
}
