package runner

import (
	"maps"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// footprintBuilder collects the Footprint of one request.
type footprintBuilder struct {
	record.Footprint
	texts               []string // one for each of Statements
	writingTransactions int
	// responded is zero until the response. lastActivity is the end of the latest transaction or call, or
	// else the time of the response.
	responded, lastActivity time.Time
	// lateWrites has the shapes of Late.Statements that may write.
	lateWrites []uint32
}

// maxKeyLength is more than a part of a path usually has.
const maxKeyLength = 100

func (b *footprintBuilder) addStatement(shape uint32, sql string, args []hook.Value) {
	if b.Sent++; slices.Contains(b.Statements, shape) {
		return
	}
	b.Statements, b.texts = append(b.Statements, shape), append(b.texts, sql)
	b.Keys = append(b.Keys, slices.DeleteFunc(record.ConditionValues(sql, args), func(key string) bool { return len(key) > maxKeyLength })...)
}

// addLate notes that a statement is late work.
func (b *footprintBuilder) addLate(text record.Text) {
	b.Late.Statements = append(b.Late.Statements, text.Shape)
	if text.Role == record.Works {
		b.lateWrites = append(b.lateWrites, text.Shape)
	}
}

// clone returns a builder that shares nothing that useTables and build change.
func (b *footprintBuilder) clone() *footprintBuilder {
	c := *b
	c.Statements = slices.Clone(b.Statements)
	for _, list := range []*[]string{&c.Keys, &c.Reads, &c.Writes, &c.Refreshed, &c.RefreshedKeys} {
		*list = slices.Clone(*list)
	}
	return &c
}

func keysOf(accesses []hook.Access, mode hook.Mode) (keys []string) {
	for _, a := range accesses {
		if a.Mode == mode {
			keys = append(keys, a.Key)
		}
	}
	return keys
}

func (b *footprintBuilder) addCommit(commit hook.Commit, rows record.Delta) {
	b.Reads = append(b.Reads, keysOf(commit.Accesses, hook.Read)...)
	if !commit.Schema && rows.OnlyRefreshes() {
		b.Refreshes, b.Refreshed = b.Refreshes || len(rows) > 0, append(b.Refreshed, rows.UpdatedColumns()...)
		b.RefreshedKeys = append(b.RefreshedKeys, keysOf(commit.Accesses, hook.Write)...)
		return
	}
	b.Effects++
	b.Writes = append(b.Writes, keysOf(commit.Accesses, hook.Write)...)
}

// useTables takes the names of tables for keys, because a PostgreSQL server reports none. rows is what
// has changed during the request.
func (b *footprintBuilder) useTables(rows record.Delta, tables []string) {
	for _, table := range tables {
		if !slices.ContainsFunc(b.texts, func(sql string) bool { return record.Mentions(sql, table) }) {
			continue
		}
		key, changed := table+"\x00", rows.OfTable(table) // no key may be the prefix of another
		b.Reads = append(b.Reads, key)
		if !changed.OnlyRefreshes() {
			b.Writes = append(b.Writes, key)
		} else if len(changed) > 0 {
			b.Refreshed, b.RefreshedKeys = append(b.Refreshed, changed.UpdatedColumns()...), append(b.RefreshedKeys, key)
		}
	}
	b.Refreshes = len(rows) > 0 && b.writingTransactions > 0
	if !rows.OnlyRefreshes() {
		b.Effects += b.writingTransactions
	}
}

// build takes the rows that have changed during the request.
func (b *footprintBuilder) build(rows record.Delta) record.Footprint {
	hasLost := map[string]bool{}
	for _, row := range rows {
		hasLost[row.Table.Name] = hasLost[row.Table.Name] || row.Count < 0
		for i, v := range row.Values {
			if row.Table.Columns[i].Key && len(v.Text) <= maxKeyLength {
				b.Keys = append(b.Keys, v.Text)
			}
		}
	}
	maps.DeleteFunc(hasLost, func(_ string, lost bool) bool { return lost })
	b.Grown = slices.Sorted(maps.Keys(hasLost))
	for _, u := range rows.Updates() {
		if u.Old.Null != u.New().Null || record.WithoutTimes(u.Old.Text) != record.WithoutTimes(u.New().Text) {
			b.Updated = append(b.Updated, u.Name())
		}
	}
	slices.Sort(b.Statements)
	for _, list := range []*[]string{&b.Keys, &b.Reads, &b.Writes, &b.Refreshed, &b.Updated} {
		slices.Sort(*list)
		*list = slices.Clone(slices.Compact(*list))
	}
	return b.Footprint
}
