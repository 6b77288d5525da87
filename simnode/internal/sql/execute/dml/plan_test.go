package dml_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/cache/rowsample"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// reader knows one table.
type reader struct{ table *catalog.Table }

func (r reader) RelationByName(_, name string) (*catalog.Relation, bool) {
	if name != r.table.Name {
		return nil, false
	}
	return &catalog.Relation{OID: r.table.OID, Name: name, Kind: catalog.KindTable, Table: r.table}, true
}

func (r reader) RelationByOID(uint32) (*catalog.Relation, bool) {
	return r.RelationByName("", r.table.Name)
}

func (reader) Database() *catalog.Entry { return nil }

func (r reader) Relations() []*catalog.Relation {
	rel, _ := r.RelationByOID(r.table.OID)
	return []*catalog.Relation{rel}
}

func (reader) Rows(*catalog.Table) int { return 0 }

func (reader) Sample(*catalog.Table, int) *rowsample.Sample { return &rowsample.Sample{} }

func column(name string, t types.OID, notNull bool) catalog.Column {
	return catalog.Column{Name: name, Type: t, TypMod: types.NoTypmod, NotNull: notNull}
}

// testTable is t(id int4, a int4, b text, c int8 null, d varchar not null) with the
// keys (id), (a, b), (d), and the index (c).
func testTable() *catalog.Table {
	return (&catalog.Table{
		OID: 100, Schema: "public", Name: "t",
		Columns: []catalog.Column{
			column("id", types.Int4, true), column("a", types.Int4, true), column("b", types.Text, true),
			column("c", types.Int8, false), column("d", types.Varchar, true),
		},
		Indexes: []catalog.Index{
			{OID: 101, Name: "t_pkey", Columns: []int{0}, Unique: true, Primary: true},
			{OID: 102, Name: "t_a_b_key", Columns: []int{1, 2}, Unique: true},
			{OID: 103, Name: "t_d_key", Columns: []int{4}, Unique: true},
			{OID: 104, Name: "t_c_idx", Columns: []int{3}},
		},
	}).Seal()
}

// scanOf plans a statement on the table and gives how it finds the rows.
func scanOf(t *testing.T, table *catalog.Table, sql string) *plan.Scan {
	stmts, err := parse.Parse(sql)
	require.NoError(t, err)
	s, err := analyze.Analyze(analyze.Context{Catalog: reader{table}, Parse: parse.Parse}, stmts[0], nil)
	require.NoError(t, err, sql)
	q, ok := s.Command.(*tree.Query)
	if !ok {
		q = s.Command.(*tree.Delete).Query
	}
	p, err := (&plan.Planner{DB: reader{table}}).Query(q)
	require.NoError(t, err)
	return p.Root.(*plan.Scan)
}

func TestChoose(t *testing.T) {
	table := testTable()
	datadriven.RunTest(t, "../../query/plan/testdata/choose", func(t *testing.T, d *datadriven.TestData) string {
		return describe(table, scanOf(t, table, "select * from t "+d.Input).Path) + "\n"
	})
}

func describe(t *catalog.Table, p plan.Path) string {
	var parts []string
	next := 0
	if p.Index == nil {
		parts = append(parts, "whole table")
	} else {
		parts = append(parts, p.Index.Name)
	}
	for i, values := range p.Equal {
		name := t.Columns[p.Index.Columns[i]].Name
		parts = append(parts, fmt.Sprintf("%s = %d value(s)", name, len(values.List)))
		next = i + 1
	}
	for _, b := range []struct {
		bound *plan.Bound
		sign  string
	}{{p.Low, ">"}, {p.High, "<"}} {
		if b.bound == nil {
			continue
		}
		if b.bound.Inclusive {
			b.sign += "="
		}
		parts = append(parts, t.Columns[p.Index.Columns[next]].Name+" "+b.sign)
	}
	if p.Reverse {
		parts = append(parts, "reverse")
	}
	if p.Sorted > 0 {
		parts = append(parts, fmt.Sprintf("ordered by %d", p.Sorted))
	}
	return strings.Join(parts, ", ")
}

func TestChooseIgnoresRowsOwnValues(t *testing.T) {
	table := testTable()
	for _, where := range []string{"id = a", "id = id + 1", "id = c", "id > random()", "id = 1 or a = c", "not id = 1"} {
		require.Equal(t, plan.Path{}, scanOf(t, table, "delete from t where "+where).Path, where)
	}
}
