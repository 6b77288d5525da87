package dialect

import (
	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// laterSyntax refuses the syntax of PostgreSQL 17 that the engine accepts with every version, and that
// no rule refuses.
func laterSyntax(node any) *sqlerr.Error {
	var defaultTarget bool
	switch n := node.(type) {
	case *pgquery.AlterTableCmd:
		defaultTarget = n.Subtype == pgquery.AlterTableType_AT_SetStatistics && n.Def == nil
	case *pgquery.AlterStatsStmt:
		defaultTarget = n.Stxstattarget == nil
	}
	if !defaultTarget {
		return nil
	}
	return sqlerr.New("42601", `syntax error at or near "DEFAULT"`).Since(17, "SET STATISTICS DEFAULT")
}
