package sequence

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/schema"
)

// Query runs a query for one value on a server.
type Query func(ctx context.Context, sql string, value any) error

// Set has a server's sequences by name.
type Set map[string]Sequence

// Names returns the sequences' names in order.
func (set Set) Names() []string { return slices.Sorted(maps.Keys(set)) }

// Tables returns the tables whose columns take values from the sequences.
func (set Set) Tables() (names []string) {
	for _, s := range set {
		for _, c := range s.Columns {
			names = append(names, c.Table)
		}
	}
	return names
}

// definitionsSQL returns a Set without states. A partition's columns are left out, because its parent covers them.
const definitionsSQL = `with uses (seqrelid, attrelid, attnum) as (
		select objid, refobjid, refobjsubid from pg_catalog.pg_depend where classid = 'pg_catalog.pg_class'::pg_catalog.regclass and deptype = 'i' and refobjsubid > 0
		union select refobjid, adrelid, adnum from pg_catalog.pg_depend join pg_catalog.pg_attrdef d on d.oid = objid
		where classid = 'pg_catalog.pg_attrdef'::pg_catalog.regclass and refclassid = 'pg_catalog.pg_class'::pg_catalog.regclass
		and pg_catalog.pg_get_expr(adbin, adrelid) = pg_catalog.format('nextval(%L::regclass)', refobjid::pg_catalog.regclass)),
	columns as (select seqrelid, pg_catalog.json_agg(pg_catalog.json_build_object('table', pg_catalog.format('%I.%I', nspname, relname), 'name', pg_catalog.quote_ident(attname),
			'max', case atttypid when 21 then 32767 when 23 then 2147483647 end)) as list
		from uses join pg_catalog.pg_attribute using (attrelid, attnum) join pg_catalog.pg_class c on c.oid = attrelid join pg_catalog.pg_namespace n on n.oid = relnamespace
		where atttypid in (20, 21, 23, 1700) and relkind in ('r', 'p') and relpersistence <> 't' and not relispartition group by seqrelid)
	select coalesce(pg_catalog.json_object_agg(name, pg_catalog.json_build_object('name', name, 'type', pg_catalog.format_type(seqtypid, null), 'start', seqstart,
		'increment', seqincrement, 'min', seqmin, 'max', seqmax, 'cycles', seqcycle, 'columns', list, 'isSnowflake', seqrelid in (select refobjid
			from pg_catalog.pg_depend join pg_catalog.pg_attrdef d on d.oid = objid and classid = 'pg_catalog.pg_attrdef'::pg_catalog.regclass
			where pg_catalog.pg_get_expr(adbin, adrelid) like 'snowflake.nextval(%'))), '{}')
	from pg_catalog.pg_sequence left join columns using (seqrelid) join pg_catalog.pg_class c on c.oid = seqrelid join pg_catalog.pg_namespace n on n.oid = c.relnamespace,
	pg_catalog.format('%I.%I', n.nspname, c.relname) name where ` + schema.IsUserRelation

// ReadDefinitions returns a server's sequences without their states. It needs no privileges.
func ReadDefinitions(ctx context.Context, query Query) (set Set, err error) {
	err = query(ctx, definitionsSQL, &set)
	return set, err
}

// sequencesPerQuery keeps a statement well within the server's table of locks, and its limit on a select list.
const sequencesPerQuery = 500

// ReadStates sets the sequences' states. It needs SELECT on them.
func (set Set) ReadStates(ctx context.Context, query Query) error {
	for names := range slices.Chunk(set.Names(), sequencesPerQuery) {
		var selects []string
		for _, name := range names {
			selects = append(selects, "(select pg_catalog.json_build_object('last', last_value, 'isCalled', is_called) from "+name+")")
		}
		var states []State
		if err := query(ctx, "select pg_catalog.to_json(array["+strings.Join(selects, ", ")+"])", &states); err != nil {
			return err
		}
		for i, state := range states {
			s := set[names[i]]
			s.State = state
			set[s.Name] = s
		}
	}
	return nil
}

// EstimateStates is ReadStates for a role that lacks SELECT. A sequence seems to be at its START if it hasn't been
// used since a RESTART, or if the role lacks USAGE too.
func (set Set) EstimateStates(ctx context.Context, query Query) error {
	var used map[string]int64
	err := query(ctx, "select pg_catalog.json_object_agg(pg_catalog.format('%I.%I', schemaname, sequencename), last_value) "+
		"from pg_catalog.pg_sequences where last_value is not null", &used)
	for name, s := range set {
		if s.Last, s.IsCalled = used[name]; !s.IsCalled {
			s.Last = s.Start
		}
		set[name] = s
	}
	return err
}

// probedValues is how many of a sequence's next values FirstTaken looks for. It ignores IDs further ahead, which programs
// often give to special rows.
const probedValues = 1000

// FirstTaken returns the first of the sequence's next values that one of its columns has already, or nil.
// It reads the sequence after its snapshot of the rows, so a concurrent insert causes no alarm.
func (s Sequence) FirstTaken(ctx context.Context, query Query) (value *int64, err error) {
	if s.Cycles || len(s.Columns) == 0 {
		return nil, nil
	}
	upcoming := fmt.Sprintf("array(select v::pg_catalog.int8 from %s, pg_catalog.generate_series(0, %d) i, "+
		"lateral (select last_value + (i + is_called::pg_catalog.int4) * %d::pg_catalog.numeric as v) x where v between %d and %d)",
		s.Name, probedValues-1, s.Increment, s.Min, s.Max)
	first := "min"
	if s.Increment < 0 {
		first = "max"
	}
	err = query(ctx, s.overColumns(first, "= any ("+upcoming+")"), &value)
	return value, err
}

// LastTaken returns the furthest value in the sequence's columns that lies within its bounds, or nil. others has the same
// sequence on other servers. Values in their ranges are ignored.
func (s Sequence) LastTaken(ctx context.Context, query Query, others []Sequence) (value *int64, err error) {
	low, high, last := s.Min, s.Max, "max"
	if s.Increment < 0 {
		last = "min"
	}
	for _, o := range others {
		switch {
		case !HaveSeparateRanges(s, o):
		case s.Increment > 0 && o.Start > s.Last:
			high = min(high, o.Start-1)
		case s.Increment < 0 && o.Start < s.Last:
			low = max(low, o.Start+1)
		}
	}
	err = query(ctx, s.overColumns(last, fmt.Sprintf("between '%d'::pg_catalog.int8 and '%d'::pg_catalog.int8", low, high)), &value)
	return value, err
}

// overColumns returns a query for the minimum or maximum of those values in the sequence's columns that match a condition.
func (s Sequence) overColumns(aggregate, condition string) string {
	var selects []string
	for _, c := range s.Columns {
		selects = append(selects, fmt.Sprintf("select pg_catalog.%s(%s)::pg_catalog.int8 from %s where %[2]s %[4]s", aggregate, c.Name, c.Table, condition))
	}
	return fmt.Sprintf("select pg_catalog.%s(v) from (%s) c (v)", aggregate, strings.Join(selects, " union all "))
}

// SetSQL returns the statement that gives the sequence a state. It does nothing if the sequence has got beyond
// that state since it was read.
func (s Sequence) SetSQL(state State) string {
	set := fmt.Sprintf("select pg_catalog.setval(%s, '%d', %t)", mesh.Literal(s.Name), state.Last, state.IsCalled)
	switch {
	case s.Cycles:
		return set
	case s.Increment > 0:
		return fmt.Sprintf("%s from %s where last_value <= %d", set, s.Name, state.Last)
	default:
		return fmt.Sprintf("%s from %s where last_value >= %d", set, s.Name, state.Last)
	}
}
