package pgcatalog

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// entryClasses are the OIDs of the catalogs of the entries that can have a comment.
var entryClasses = map[catalog.Class]uint32{
	catalog.ClassCast: 2605, catalog.ClassStatistics: 3381, catalog.ClassDictionary: 3600, catalog.ClassConfiguration: 3602,
	catalog.ClassPublication: 6104, catalog.ClassCollation: 3456, catalog.ClassEventTrigger: 3466, catalog.ClassOperator: 2617,
}

func (s *Source) entries(class catalog.Class) []*catalog.Entry {
	return catalog.Entries(s.Reader, class)
}

func (s *Source) collations(to *rows) error {
	for i, name := range catalog.BuiltinICU {
		locale := strings.TrimSuffix(name, "-x-icu")
		to.add("oid", catalog.FirstICUOID+uint32(i), "collname", name, "collnamespace", s.schema(catalog.SchemaCatalog), "collowner", s.owner(""),
			"collprovider", "i", "collisdeterministic", true, "collencoding", int32(-1), "colliculocale", locale, "colllocale", locale)
	}
	for _, e := range s.entries(catalog.ClassCollation) {
		locale := catalog.Option(e.Options, "locale")
		to.add("oid", e.OID, "collname", e.Name, "collnamespace", s.schema(e.Schema), "collowner", s.owner(e.Owner), "collprovider", "i",
			"collisdeterministic", catalog.IsOn(e.Options, "deterministic"), "collencoding", int32(-1), "colliculocale", locale, "colllocale", locale)
	}
	return nil
}

func (s *Source) publications(to *rows) error {
	for _, e := range s.entries(catalog.ClassPublication) {
		cells := []any{
			"oid", e.OID, "pubname", e.Name, "pubowner", s.owner(e.Owner), "puballtables", catalog.IsOn(e.Options, "all"),
			"pubviaroot", catalog.IsOn(e.Options, "publish_via_partition_root"), "pubgencols", "n",
		}
		for _, action := range []string{"insert", "update", "delete", "truncate"} {
			cells = append(cells, "pub"+action, e.Publishes(action))
		}
		to.add(cells...)
	}
	return nil
}

func (s *Source) eventTriggers(to *rows) error {
	for _, e := range s.entries(catalog.ClassEventTrigger) {
		var tags types.Datum
		if e.Tags != nil {
			tags = types.NewArray(types.Text, datums(e.Tags))
		}
		to.add("oid", e.OID, "evtname", e.Name, "evtevent", catalog.Option(e.Options, "event"), "evtowner", s.owner(e.Owner),
			"evtfoid", e.OIDs[0], "evtenabled", catalog.Option(e.Options, "enabled"), "evttags", tags)
	}
	return nil
}

// PublishedTables lists the tables whose changes a publication would send. A partitioned table stands
// for its partitions, unless the publication has publish_via_partition_root.
func (s *Source) PublishedTables(e *catalog.Entry) []*catalog.Table {
	return slices.DeleteFunc(s.tables(), func(t *catalog.Table) bool {
		byParent := slices.ContainsFunc(t.Lineage(s.Reader), func(above *catalog.Table) bool { return above.OID != t.OID && e.Lists(above) })
		if catalog.IsOn(e.Options, "publish_via_partition_root") {
			return byParent || !e.Lists(t)
		}
		return t.Kind() == catalog.KindPartitioned || !byParent && !e.Lists(t)
	})
}

func (s *Source) published(to *rows) error {
	for _, e := range s.entries(catalog.ClassPublication) {
		for i, t := range catalog.Tables(s.Reader, e.OIDs) {
			to.add("oid", derived(e.OID, i), "prpubid", e.OID, "prrelid", t.OID)
		}
	}
	return nil
}

func (s *Source) casts(to *rows) error {
	for _, r := range s.relations(catalog.KindFunctions) {
		for _, f := range r.Functions.All {
			if strings.HasSuffix(f.Source, "multirange_constructor1") {
				to.add("oid", f.OID, "castsource", f.Args[0], "casttarget", f.Result, "castfunc", f.OID, "castcontext", "e", "castmethod", "f")
			}
		}
	}
	for _, e := range s.entries(catalog.ClassCast) {
		to.add("oid", e.OID, "castsource", e.OIDs[0], "casttarget", e.OIDs[1], "castfunc", e.OIDs[2], "castcontext", e.Options[0],
			"castmethod", map[bool]string{true: "i", false: "f"}[e.OIDs[2] == 0])
	}
	return nil
}

func (s *Source) operators(to *rows) error {
	all := s.entries(catalog.ClassOperator)
	for _, e := range all {
		o, kind := e.Operator(), "b"
		if o.Left == 0 {
			kind = "l"
		}
		to.add("oid", e.OID, "oprname", o.Name, "oprnamespace", s.schema(e.Schema), "oprowner", s.owner(e.Owner), "oprkind", kind,
			"oprcanmerge", catalog.IsOn(e.Options, "merges"), "oprcanhash", catalog.IsOn(e.Options, "hashes"),
			"oprleft", o.Left, "oprright", o.Right, "oprresult", o.Result,
			"oprcom", partner(all, e, "commutator", o.Right, o.Left), "oprnegate", partner(all, e, "negator", o.Left, o.Right),
			"oprcode", s.regproc(o.Proc), "oprrest", s.regproc(e.OIDs[4]), "oprjoin", s.regproc(e.OIDs[5]))
	}
	return nil
}

// partner returns the commutator or the negator of an operator, which has the given operands; 0 if
// there is none. As in PostgreSQL, it is enough that one of the two names the other.
func partner(all []*catalog.Entry, e *catalog.Entry, option string, left, right types.OID) uint32 {
	named := catalog.Option(e.Options, option)
	for _, other := range all {
		o := other.Operator()
		linked := o.Name == named || catalog.Option(other.Options, option) == e.Operator().Name
		if linked && o.Left == left && o.Right == right {
			return o.OID
		}
	}
	if o := catalog.WithOperands(pgdata.OperatorsNamed(named), left, right); o != nil {
		return o.OID
	}
	return 0
}
