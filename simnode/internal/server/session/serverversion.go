package session

import "github.com/anywriter/anywriter/simnode/internal/base/pgdata"

// NewSQLFor is NewSQL with the syntax of a version of PostgreSQL.
func NewSQLFor(pgdata.Version) *SQL { return NewSQL() }
