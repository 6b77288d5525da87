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

// A value of type pg_node_tree is the SQL of an expression here, or has one of these forms.
const (
	defaultNode = "{DEFAULT :column %d :expr %s}"
	queryNode   = "{QUERY " // precedes an expression that is kept as a query, in JSON
	listNode    = "{LIST "  // precedes a list of core.Kept, in JSON
	textNode    = "{TEXT "  // precedes SQL that is written as PostgreSQL writes it already
	emptyNode   = "<>"
)

// KeepDefault makes the pg_node_tree of a column's default.
func KeepDefault(number int16, sql string) string { return fmt.Sprintf(defaultNode, number, sql) }

// Written writes the expression of a pg_node_tree as PostgreSQL would. relation has the
// columns that it can name, 0 for none.
func (s *Source) Written(node string, relation uint32, pretty bool) (string, error) {
	if node == "" || strings.HasPrefix(node, "FOR VALUES ") || node == "DEFAULT" {
		return node, nil
	}
	if node == emptyNode {
		return "", nil
	}
	if text, ok := strings.CutPrefix(node, textNode); ok {
		return text, nil
	}
	if text, ok := strings.CutPrefix(node, listNode); ok {
		return s.writeList(text, relation, pretty)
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

func (s *Source) describe(k core.Kept) (core.Expression, error) {
	if s.Session == nil || s.Session.Describe == nil {
		return core.Expression{}, sqlerr.Unsupported("an expression of a catalog here")
	}
	return s.Session.Describe(k)
}

func (s *Source) write(k core.Kept) (string, error) {
	e, err := s.describe(k)
	return e.SQL, err
}

func keepQuery(q *catalog.View) types.Datum {
	if q == nil {
		return nil
	}
	text, _ := json.Marshal(q) // a descriptor's part, which has been encoded before
	return queryNode + string(text)
}

// keepList makes the pg_node_tree of some expressions, NULL for none.
func keepList(list ...core.Kept) types.Datum {
	if len(list) == 0 {
		return nil
	}
	text, _ := json.Marshal(list) // only texts and numbers
	return listNode + string(text)
}

// keepExprs is keepList for expressions over the columns of a table.
func keepExprs(exprs []string) types.Datum {
	list := make([]core.Kept, len(exprs))
	for i, sql := range exprs {
		list[i].SQL = sql
	}
	return keepList(list...)
}

// keepArgumentDefaults is keepList for the defaults of a function's last arguments.
func keepArgumentDefaults(f *catalog.Function) types.Datum {
	list := make([]core.Kept, len(f.Defaults))
	for i, sql := range f.Defaults {
		list[i] = core.Kept{SQL: sql, To: f.Args[len(f.Args)-len(list)+i], TypMod: types.NoTypmod}
	}
	return keepList(list...)
}

func (s *Source) writeList(encoded string, relation uint32, pretty bool) (string, error) {
	var list []core.Kept
	err := json.Unmarshal([]byte(encoded), &list)
	texts := make([]string, len(list))
	for i := 0; i < len(list) && err == nil; i++ {
		list[i].Table, list[i].Pretty = relation, pretty
		texts[i], err = s.write(list[i])
	}
	return strings.Join(texts, ", "), err
}
