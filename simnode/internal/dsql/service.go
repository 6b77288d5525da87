package dsql

import (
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
}

// New returns the Service of a cluster. sql comes from NewSQL.
func New(sql *session.SQL, sys *system.System) *Service { return &Service{SQL: sql, System: sys} }

// Prepare implements session.Engine.
func (s *Service) Prepare(env *session.Env, tx *mvcc.Txn, stmt ast.Statement, params []types.OID) (session.Program, error) {
	return dialect.Prepare(env, tx, stmt, func(stmt ast.Statement) (session.Program, error) {
		return s.System.Prepare(env, tx, stmt, params, s.SQL)
	})
}

// Settings implements session.Service.
func (s *Service) Settings(c setting.Catalogue) setting.Catalogue { return system.Settings(c) }

// CheckSetting implements session.Service.
func (s *Service) CheckSetting(name string, local bool) error {
	return dialect.CheckSetting(name, local)
}
