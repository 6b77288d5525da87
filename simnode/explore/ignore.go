package explore

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/internal/fence"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// ignoreList is Config.Ignore as the masks need it.
type ignoreList struct {
	// names match something, and unknown may match a table that a later run creates.
	names, unknown []string
	// parents has the partitioned table of each partition.
	parents map[string]string
}

// resolveIgnore checks the names in Config.Ignore.
func (b *testbed) resolveIgnore(clean *record.Run) (_ *ignoreList, err error) {
	list := &ignoreList{names: []string{fence.DefaultTable}} // the driver writes there when it resolves a lost commit
	if len(b.cfg.Ignore) == 0 && !b.cfg.EachRequest {        // a baseline needs the partitions too
		return list, nil
	}
	known := b.ignorable(clean)
	// A program that defines tables may create one only after a fault. checkIgnoreMatched waits for that.
	defines := slices.ContainsFunc(clean.Statements, func(st record.Statement) bool { return st.Defines() })
	for _, given := range b.cfg.Ignore {
		switch name, ok := known.resolve(given); {
		case ok:
			list.names = append(list.names, name)
		case defines:
			list.unknown = append(list.unknown, name)
		default:
			return nil, b.noMatchError(given, known)
		}
	}
	if list.parents, err = b.partitions(); err != nil {
		return nil, fmt.Errorf("listing the partitions: %w", err)
	}
	return list, nil
}

// catalog has the columns of each table. A stub is a table without columns.
type catalog map[string][]string

// ignorable returns what the database begins with, what the clean run creates, and the stubs.
func (b *testbed) ignorable(clean *record.Run) catalog {
	known := catalog{}
	for _, name := range slices.Sorted(maps.Keys(b.columns(clean, fromAnywhere))) {
		dot := strings.LastIndexByte(name, '.')
		known[name[:dot]] = append(known[name[:dot]], name[dot+1:])
	}
	for _, c := range clean.Copies {
		for _, name := range mask.ResultFields(c.Result) {
			known[mask.ResultTable] = appendNew(known[mask.ResultTable], name)
		}
	}
	// A line of the schema doesn't tell where a name with a blank ends, but rows do.
	for _, row := range slices.AppendSeq(clean.Rows(len(clean.Commits)).Sorted(), maps.Values(b.database.Rows())) {
		if !record.IsSynthetic(row.Table.Name) {
			known.add(row.Table)
		}
	}
	for _, s := range b.cfg.Stubs {
		known[s.Name] = append(known[s.Name], "")
	}
	return known
}

func (c catalog) add(table *hook.Table) {
	for _, column := range table.Columns {
		c[table.Name] = appendNew(c[table.Name], column.Name)
	}
}

// resolve returns the spelling of a name or pattern that matches something. As in SQL, a name that
// doesn't exist in upper case is tried in lower case.
func (c catalog) resolve(given string) (name string, ok bool) {
	given = strings.TrimSpace(given)
	for _, name := range []string{given, strings.ToLower(given)} {
		for table, columns := range c {
			if slices.ContainsFunc(columns, func(column string) bool { return mask.Matches(name, table, column) }) {
				return name, true
			}
		}
	}
	return given, given == record.SchemaTable
}

func (b *testbed) noMatchError(given string, known catalog) error {
	what, candidates := "the tables", slices.Sorted(maps.Keys(known))
	if len(b.cfg.Stubs) > 0 {
		what = "the tables and stubs"
	}
	if dot := strings.LastIndexByte(given, '.'); dot > 0 && known[given[:dot]] != nil {
		what, candidates = "the columns of "+given[:dot], known[given[:dot]]
	}
	return fmt.Errorf("%s names %q, which matches no table and no table.column; %s are: %s",
		b.cfg.option("Ignore", "--ignore"), given, what, strings.Join(candidates, ", "))
}

// partitions returns the parent of each partition that the database begins with.
func (b *testbed) partitions() (parents map[string]string, err error) {
	sim, closeSim, err := b.database.Start(b.ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeSim()) }()
	parents = map[string]string{}
	return parents, b.runner.Maintain(b.ctx, sim, func(conn *pgx.Conn) error {
		var childSchema, child, parentSchema, parent string
		rows, _ := conn.Query(b.ctx, `select cn.nspname::text, c.relname::text, pn.nspname::text, p.relname::text from pg_inherits i
			join pg_class c on c.oid = i.inhrelid join pg_namespace cn on cn.oid = c.relnamespace
			join pg_class p on p.oid = i.inhparent join pg_namespace pn on pn.oid = p.relnamespace`) // the rows have the error
		_, err := pgx.ForEachRow(rows, []any{&childSchema, &child, &parentSchema, &parent}, func() error {
			parents[record.TableName(childSchema, child)] = record.TableName(parentSchema, parent)
			return nil
		})
		return err
	})
}
