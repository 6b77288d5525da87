package dsql

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/dsql/dialect"
	"github.com/anywriter/anywriter/simnode/internal/dsql/system"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// NewSQL returns the engine that a Service builds on. Clusters may share it.
func NewSQL() *session.SQL { return session.NewDialect(dialect.Parse) }

// Service is the session.Engine and the session.Service of all nodes of one cluster. It is safe for
// concurrent use.
type Service struct {
	*session.SQL
	// System has the cluster's jobs and roles.
	System *system.System

	commits commitQueue
}

// New returns the Service of a cluster. sql comes from NewSQL.
func New(sql *session.SQL, sys *system.System) *Service { return &Service{SQL: sql, System: sys} }

// Prepare implements session.Engine.
func (s *Service) Prepare(env *session.Env, tx *mvcc.Txn, stmt ast.Statement, params []types.OID) (session.Program, error) {
	return s.System.Prepare(env, tx, stmt, params, s.SQL)
}

// Settings implements session.Service.
func (s *Service) Settings(c setting.Catalogue) setting.Catalogue { return system.Settings(c) }

// InitEnv implements session.Service.
func (s *Service) InitEnv(env *session.Env) { s.System.InitEnv(env) }

// BeforeSnapshot implements session.Service.
func (s *Service) BeforeSnapshot(ctx context.Context, env *session.Env) {
	_ = s.System.RunReleased(ctx, env) // the next snapshot tries again
}

// IsAdmin implements session.Service.
func (s *Service) IsAdmin(role string) bool { return role == system.Admin }

// CheckSetting implements session.Service.
func (s *Service) CheckSetting(name string, local bool) error {
	return dialect.CheckSetting(name, local)
}

// MaxAge implements session.Service.
func (*Service) MaxAge() time.Duration { return dialect.MaxTransactionAge }

// TooOld implements session.Service.
func (*Service) TooOld() error {
	err := dialect.TooOld.Err()
	err.Severity = "FATAL"
	return err
}

// NewRules implements session.Service.
func (s *Service) NewRules() session.Rules { return &transaction{commits: &s.commits} }

// FaultError returns the error with which DSQL reports the code of a fault, or nil if it has no
// message of its own for that code. OC000 and OC001 stand for the two kinds of 40001.
func FaultError(code string) *sqlerr.Error {
	var err *sqlerr.Error
	switch code {
	case "40001", "OC000":
		err = dialect.RowConflict.Err()
	case "OC001":
		err = dialect.SchemaConflict.Err()
	case "XX000":
		err = sqlerr.New(code, "server unavailable")
	default:
		return nil
	}
	return err.WithDetail("This is a simulated fault.")
}
