package parse

import (
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func (t *translator) partitionBy(s *pgquery.PartitionSpec) *ast.PartitionBy {
	if s == nil {
		return nil
	}
	out := &ast.PartitionBy{At: t.at(s.Location), Strategy: strings.ToLower(strings.TrimPrefix(s.Strategy.String(), "PARTITION_STRATEGY_"))}
	for _, n := range s.PartParams {
		p := n.GetPartitionElem()
		t.carry(p, "name", "expr", "location", "opclass")
		key := ast.IndexKey{At: t.at(p.GetLocation()), Column: p.GetName(), Expr: t.optional(p.GetExpr()), SQL: t.sql(p.GetExpr())}
		if len(p.GetOpclass()) > 0 {
			key.Class.Schema, key.Class.Name = t.qualified(p.Opclass)
		}
		out.Keys = append(out.Keys, key)
	}
	return out
}

func (t *translator) partitionBound(b *pgquery.PartitionBoundSpec) *ast.PartitionBound {
	return &ast.PartitionBound{
		At: t.at(b.Location), Default: b.IsDefault, In: t.exprs(b.Listdatums), From: t.exprs(b.Lowerdatums), To: t.exprs(b.Upperdatums),
		Modulus: int(b.Modulus), Remainder: int(b.Remainder),
	}
}
