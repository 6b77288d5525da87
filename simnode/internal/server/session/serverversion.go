package session

import (
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
)

// NewSQLFor is NewSQL with the syntax of a version of PostgreSQL.
func NewSQLFor(v pgdata.Version) *SQL { return NewDialect(parse.For(v)) }
