package pgcatalog

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A value of type pg_node_tree is the SQL of an expression here, or that of a default with
// the number of its column.
const defaultNode = "{DEFAULT :column %d :expr %s}"

// KeepDefault makes the pg_node_tree of a column's default.
func KeepDefault(number int16, sql string) string { return fmt.Sprintf(defaultNode, number, sql) }

// Written writes the expression of a pg_node_tree as PostgreSQL would. relation has the
// columns that it can name, 0 for none.
func (s *Source) Written(node string, relation uint32, pretty bool) (string, error) {
	if node == "" || strings.HasPrefix(node, "FOR VALUES ") || node == "DEFAULT" {
		return node, nil
	}
	k := core.Kept{SQL: node, Table: relation, Pretty: pretty}
	if text, ok := strings.CutPrefix(node, queryNode); ok {
		if err := json.Unmarshal([]byte(text), &k.Policy); err != nil {
			return "", err
		}
	}
	number := 0
	if n, _ := fmt.Sscanf(node, "{DEFAULT :column %d :expr ", &number); n == 1 {
		_, k.SQL, _ = strings.Cut(strings.TrimSuffix(node, "}"), ":expr ")
		if rel, ok := s.Reader.RelationByOID(relation); ok && rel.Table != nil {
			k = s.keptDefault(rel.Table, int16(number), k)
		}
	}
	return s.write(k)
}

func (s *Source) keptDefault(t *catalog.Table, number int16, k core.Kept) core.Kept {
	for i := range t.Columns {
		if t.Number(i) == number {
			k.To, k.TypMod = t.Columns[i].Type, t.Columns[i].TypMod
		}
	}
	return k
}

func (s *Source) write(k core.Kept) (string, error) {
	if s.Session == nil || s.Session.Describe == nil {
		return "", sqlerr.Unsupported("an expression of a catalog here")
	}
	e, err := s.Session.Describe(k)
	return e.SQL, err
}

// queryNode begins the pg_node_tree of an expression that is kept as a query.
const queryNode = "{QUERY "

func keepQuery(q *catalog.View) types.Datum {
	if q == nil {
		return nil
	}
	text, _ := json.Marshal(q) // a descriptor's part, which has been encoded before
	return queryNode + string(text)
}
