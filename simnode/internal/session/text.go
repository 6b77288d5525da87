package session

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/ast"
	"github.com/anywriter/anywriter/simnode/internal/exec"
)

// statements parses a client's text.
func (s *Session) statements(ctx context.Context, sql string) ([]ast.Statement, error) {
	if len(sql) < exec.LongText {
		return s.cfg.Engine.Parse(sql)
	}
	ctx, stop := s.limited(ctx)
	defer stop()
	return exec.Read(ctx, &s.env, sql, s.cfg.Engine.Parse)
}
