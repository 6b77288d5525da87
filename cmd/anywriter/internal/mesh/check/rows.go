package check

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
)

const (
	// shownKeys is how many keys of each kind a difference names.
	shownKeys = 5
	// bucketBits is how many more bits of a key's hash each scan uses, so each scan splits a bucket of rows into 1,024.
	bucketBits = 10
	// fetchedRows is the most rows that a bucket may have when its keys are fetched. It bounds the command's memory.
	fetchedRows = 2000
	// longestKey keeps a line readable.
	longestKey = 200
)

// mismatch is a reserve whose rows in a table differ from the writer's.
type mismatch struct {
	reserve *mesh.Server
	rows    int64
	keys    Keys
}

// layoutSQL returns a layout. The key is the primary key, or else a unique index on plain columns.
const layoutSQL = `select json_build_object(
	'columns', (select string_agg(quote_ident(attname), ', ' order by attnum) from pg_attribute where attrelid = t and attnum > 0 and not attisdropped),
	'key', (select (select string_agg(quote_ident(attname), ', ' order by array_position(indkey, attnum)) from pg_attribute where attrelid = t and attnum = any (indkey[:indnkeyatts - 1]))
		from pg_index where indrelid = t and indisunique and indexprs is null and indpred is null order by indisprimary desc, indisreplident desc limit 1))
	from (select $1::text::regclass as t) r`

// layout has a table's columns as lists for SQL, in the writer's order. Key may be empty.
type layout struct {
	Table, Columns, Key string
}

// hashSQL hashes the text of some columns, which is the same on all servers, unlike their stored form.
func hashSQL(columns string) string {
	return `hashtextextended(row(` + columns + `)::text collate "C", 0)`
}

// digest stands for the rows of one bucket. Sum is the sum of their hashes, so their order doesn't matter.
type digest struct {
	Bucket, Rows int64
	Sum          string
}

// compareRows compares a table's rows on the reserves with the writer's, and also returns the writer's count of rows. The
// servers' sessions must have their snapshots.
func compareRows(ctx context.Context, table string, writer *mesh.Server, reserves []*mesh.Server) (rows int64, _ []mismatch, err error) {
	l, err := mesh.Value[layout](ctx, writer, layoutSQL, table)
	if err != nil {
		return 0, nil, err
	}
	l.Table = table
	whole := fmt.Sprintf("select 0, count(*), coalesce(sum(%s), 0)::text from only %s", hashSQL(l.Columns), table)
	digests, err := scanAll[digest](ctx, append([]*mesh.Server{writer}, reserves...), whole)
	if err != nil {
		return 0, nil, err
	}
	var mismatches []mismatch
	for i, r := range reserves {
		if got := digests[i+1][0]; got != digests[0][0] {
			m := mismatch{reserve: r, rows: got.Rows}
			if m.keys, err = l.findKeys(ctx, writer, r); err != nil {
				return 0, nil, err
			}
			mismatches = append(mismatches, m)
		}
	}
	return digests[0][0].Rows, mismatches, nil
}

// scanAll runs a query on several servers at once.
func scanAll[T any](ctx context.Context, servers []*mesh.Server, sql string, args ...any) ([][]T, error) {
	results, errs := make([][]T, len(servers)), make([]error, len(servers))
	var all sync.WaitGroup
	for i, s := range servers {
		all.Go(func() { results[i], errs[i] = mesh.Scan[T](ctx, s, sql, args...) }) // ends with ctx at the latest
	}
	all.Wait()
	return results, cmp.Or(errs...)
}

// findKeys returns examples of the keys whose rows differ. It splits a few buckets that differ until they are small enough
// to fetch.
func (l layout) findKeys(ctx context.Context, writer, reserve *mesh.Server) (Keys, error) {
	if l.Key == "" {
		return Keys{}, nil
	}
	pair, keyHash := []*mesh.Server{writer, reserve}, hashSQL(l.Key)
	inBuckets := fmt.Sprintf("from only %s where %s & $1::int8 = any ($2::int8[])", l.Table, keyHash)
	mask, buckets := int64(0), []int64{0}
	for largest := int64(fetchedRows + 1); largest > fetchedRows; {
		finer := mask<<bucketBits | (1<<bucketBits - 1)
		if finer < 0 { // many rows have a NULL in the key
			return Keys{}, nil
		}
		sql := fmt.Sprintf("select %s & %d, count(*), sum(%s)::text %s group by 1", keyHash, finer, hashSQL(l.Columns), inBuckets)
		digests, err := scanAll[digest](ctx, pair, sql, mask, buckets)
		if err != nil {
			return Keys{}, err
		}
		mask = finer
		buckets, largest = differingBuckets(digests[0], digests[1])
	}
	sql := fmt.Sprintf("select left(row(%s)::text, %d), sum(%s)::text %s group by 1", l.Key, longestKey, hashSQL(l.Columns), inBuckets)
	rows, err := scanAll[keyedRow](ctx, pair, sql, mask, buckets)
	if err != nil {
		return Keys{}, err
	}
	return differingKeys(rows[0], rows[1]), nil
}

// differingBuckets returns a few buckets whose digests differ, and the most rows that one of those has.
func differingBuckets(want, got []digest) (buckets []int64, largest int64) {
	pairs := map[int64][2]digest{}
	for _, d := range want {
		pairs[d.Bucket] = [2]digest{d}
	}
	for _, d := range got {
		pairs[d.Bucket] = [2]digest{pairs[d.Bucket][0], d}
	}
	for _, bucket := range slices.Sorted(maps.Keys(pairs)) {
		if pair := pairs[bucket]; pair[0] != pair[1] && len(buckets) < 2*shownKeys {
			buckets, largest = append(buckets, bucket), max(largest, pair[0].Rows, pair[1].Rows)
		}
	}
	return buckets, largest
}

type keyedRow struct{ Key, Hash string }

func differingKeys(want, got []keyedRow) (keys Keys) {
	pairs := map[string][2]string{}
	for _, r := range want {
		pairs[r.Key] = [2]string{r.Hash}
	}
	for _, r := range got {
		pairs[r.Key] = [2]string{pairs[r.Key][0], r.Hash}
	}
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		list := &keys.Changed
		switch pair := pairs[key]; {
		case pair[0] == pair[1]:
			continue
		case pair[1] == "":
			list = &keys.Missing
		case pair[0] == "":
			list = &keys.Extra
		}
		if len(*list) < shownKeys {
			*list = append(*list, key)
		}
	}
	return keys
}
