package session

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
)

// Env is what a program sees of its session.
type Env = dml.Env

// environment keeps an Env in step with the settings, the roles and the transaction. A program may
// use the Env only after refresh, and a function that changes a setting calls refreshSettings.
type environment struct {
	Env
	cfg      *Config
	client   Client
	settings *setting.Values
	identity *identity
	tx       *transaction // only read
	// warnedMissing has the features that host.CaughtMissing has warned of since the last statement ended.
	warnedMissing []string
}

// refresh fills what may change with each statement.
func (e *environment) refresh(ctx context.Context) {
	e.Ctx = ctx
	e.Memory.Begin()
	e.TxTime = e.tx.began
	e.StmtTime = e.cfg.now()
	e.refreshSettings()
}

// refreshSettings fills what follows the settings, which a function can change.
func (e *environment) refreshSettings() {
	e.Replica = e.settings.Cached.Replica
	e.Strings = e.settings.Cached.Strings
	e.identity.followRoles()
	e.LockTimeout = e.settings.Cached.LockTimeout
	e.Location, e.Times = e.settings.Cached.Style.Location, e.settings.Cached.Style.Times
	e.Path = e.searchPath()
}

// searchPath is the search path, with the session's temporary relations in it.
func (e *environment) searchPath() catalog.Path {
	return e.settings.Cached.Path.WithTemporary(e.Temporary.Schema)
}

// notice sends a notice or warning if client_min_messages lets it through.
func (e *environment) notice(n *sqlerr.Error) {
	if n.Severity == "INFO" || setting.NoticeLevel(n.Severity) >= e.settings.Cached.MinLevel {
		e.client.Notice(n)
	}
}

// style implements Session.Style.
func (e *environment) style() Style {
	style := e.settings.Cached.Style
	style.Types, style.Version = e.Types(nil), e.cfg.ServerVersion
	style.Memory = e.Memory
	if style.Now = e.tx.began; style.Now.IsZero() {
		style.Now = e.cfg.now()
	}
	return style
}
