package session

import (
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
)

// initEnv fills what stays the same for the whole session.
func (s *Session) initEnv() {
	s.seqs = s.cfg.Sequences.NewSession(sequenceHost{s}, s.db.oid)
	s.env.Notice = s.env.notice
	s.env.Memory = memory.NewBudget(s.cfg.StatementMemoryBytes)
	s.env.Host = host{s}
	s.joinLocks()
	s.tx.attach(s.locks, s.seqs)
	s.env.Sequences = s.seqs
	s.env.User, s.env.SessionUser = s.start.User, s.start.User
	s.env.SystemUser = s.start.SystemUser
	s.env.Database = s.start.Database
	s.env.Roles = s.cfg.Roles
	s.env.BackendPID = s.start.PID
	s.env.Setting = s.currentSetting
	s.env.SetSetting, s.env.ResetSetting = s.setConfig, s.resetConfig
	s.env.Notify = s.notify
	s.env.Listening = s.listener.channels
	s.env.Settings, s.env.Activities = s.listSettings, s.listActivities
	s.env.Statements, s.env.Cursors = s.statements.listStatements, s.statements.listCursors
	s.env.Nextval = s.nextval
	s.env.Currval = s.currval
	s.env.Lastval = s.seqs.Lastval
	s.env.Setval = s.setval
	s.env.Backend = backend{s}
	s.env.Rand = s.cfg.Random
	s.env.Clock, s.env.ClockUse = s.cfg.Now, s.cfg.ClockUse
	s.policy.initEnv()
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
	if err := s.policy.checkSetting(name, local && s.tx.inBlock()); err != nil {
		return "", err
	}
	if err := s.reset(name, local); err != nil {
		return "", err
	}
	return s.takeEffect(name)
}

// setConfig is set_config().
func (s *Session) setConfig(name, value string, local bool) (string, error) {
	if err := s.policy.checkSetting(name, local && s.tx.inBlock()); err != nil {
		return "", err
	}
	if err := s.assign(name, value, local); err != nil {
		return "", err
	}
	return s.takeEffect(name)
}

// takeEffect lets the running statement see a changed setting, and gives its value.
func (s *Session) takeEffect(name string) (string, error) {
	s.env.refreshSettings()
	_, value, err := s.show(name)
	return value, err
}
