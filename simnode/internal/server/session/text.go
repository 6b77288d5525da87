package session

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// parseText parses a client's text.
func (s *Session) parseText(ctx context.Context, sql string) ([]ast.Statement, error) {
	sql = s.settings.Cached.Strings.Standard(sql)
	if len(sql) < dml.LongText {
		return s.cfg.Engine.Parse(sql)
	}
	ctx, stop := s.policy.withTimeout(ctx)
	defer stop()
	return dml.Read(ctx, &s.env.Env, sql, s.cfg.Engine.Parse)
}
