package pgcatalog

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

func (s *Source) searchConfigs(to *rows) error {
	for _, e := range s.entries(catalog.ClassConfiguration) {
		to.add("oid", e.OID, "cfgname", e.Name, "cfgnamespace", s.schema(e.Schema), "cfgowner", s.owner(e.Owner),
			"cfgparser", pgdata.NamesOf("pg_ts_parser").ByName["default"])
	}
	return nil
}

func (s *Source) mappings(to *rows) error {
	for _, e := range s.entries(catalog.ClassConfiguration) {
		seen := map[string]int32{}
		for _, m := range e.Mappings {
			if rel, ok := s.Reader.RelationByOID(m.Dictionary); ok && rel.Extension != nil {
				m.Dictionary = unaccentIn("pg_ts_dict")
			}
			seen[m.Token]++
			to.add("mapcfg", e.OID, "maptokentype", pgdata.TokenNumber(m.Token), "mapseqno", seen[m.Token], "mapdict", m.Dictionary)
		}
	}
	return nil
}

func (s *Source) dictionaries(to *rows) error {
	for _, e := range s.entries(catalog.ClassDictionary) {
		var options []string
		for _, o := range e.Options[1:] {
			options = append(options, strings.Replace(o, "=", " = '", 1)+"'")
		}
		to.add("oid", e.OID, "dictname", e.Name, "dictnamespace", s.schema(e.Schema), "dictowner", s.owner(e.Owner),
			"dicttemplate", cmp.Or(pgdata.NamesOf("pg_ts_template").ByName[e.Options[0]], unaccentIn("pg_ts_template")),
			"dictinitoption", textOr(strings.Join(options, ", ")))
	}
	return nil
}

// unaccentIn gives the OID of the row that the extension unaccent has in a catalog.
func unaccentIn(table string) uint32 {
	oid, _ := strconv.ParseUint(pgdata.ExtensionRows("unaccent", table)[0][0], 10, 32)
	return uint32(oid)
}
