package runner

import (
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// footprintBuilder collects the Footprint of one request.
type footprintBuilder struct {
	record.Footprint
	texts               []string // one for each of Statements
	writingTransactions int
}

// maxKeyLength is more than a part of a path usually has.
const maxKeyLength = 100

func (b *footprintBuilder) addStatement(shape uint32, sql string, args []hook.Value) {
	if slices.Contains(b.Statements, shape) {
		return
	}
	b.Statements, b.texts = append(b.Statements, shape), append(b.texts, sql)
	b.Keys = append(b.Keys, slices.DeleteFunc(record.ConditionValues(sql, args), func(key string) bool { return len(key) > maxKeyLength })...)
}

func (b *footprintBuilder) addReads(accesses []hook.Access) {
	for _, a := range accesses {
		if a.Mode == hook.Read {
			b.Reads = append(b.Reads, a.Key)
		}
	}
}

func (b *footprintBuilder) addCommit(commit hook.Commit, rows record.Delta) {
	b.addReads(commit.Accesses)
	if !commit.Schema && rows.OnlyRefreshes() {
		b.Refreshes, b.Refreshed = b.Refreshes || len(rows) > 0, append(b.Refreshed, rows.UpdatedColumns()...)
		return
	}
	b.Effects++
	for _, row := range rows {
		for i, v := range row.Values {
			if row.Table.Columns[i].Key && len(v.Text) <= maxKeyLength {
				b.Keys = append(b.Keys, v.Text)
			}
		}
	}
	for _, a := range commit.Accesses {
		if a.Mode == hook.Write {
			b.Writes = append(b.Writes, a.Key)
		}
	}
}

// useTables takes the names of tables for keys, because a PostgreSQL server reports none. rows is what
// has changed during the request.
func (b *footprintBuilder) useTables(rows record.Delta, tables []string) {
	for _, table := range tables {
		if !slices.ContainsFunc(b.texts, func(sql string) bool { return record.Mentions(sql, table) }) {
			continue
		}
		key, changed := table+"\x00", maps.Clone(rows) // no key may be the prefix of another
		maps.DeleteFunc(changed, func(_ string, row record.Row) bool { return row.Table.Name != table })
		if b.Reads = append(b.Reads, key); !changed.OnlyRefreshes() {
			b.Writes = append(b.Writes, key)
		} else {
			b.Refreshed = append(b.Refreshed, changed.UpdatedColumns()...)
		}
	}
	if b.Refreshes = len(rows) > 0 && b.writingTransactions > 0; !rows.OnlyRefreshes() {
		b.Effects += b.writingTransactions
	}
}

func (b *footprintBuilder) build() record.Footprint {
	slices.Sort(b.Statements)
	for _, list := range []*[]string{&b.Keys, &b.Reads, &b.Writes, &b.Refreshed} {
		slices.Sort(*list)
		*list = slices.Clone(slices.Compact(*list))
	}
	return b.Footprint
}
