package pgdata

import "sync"

// Names has the names and the OIDs of the rows of a catalog that begins with both.
type Names struct {
	ByName map[string]OID
	ByOID  map[OID]string
}

var names sync.Map // of *Names, by catalog

// NamesOf gives the names in a catalog of which Rows knows the rows. The result must not
// be changed.
func NamesOf(catalog string) *Names {
	if n, ok := names.Load(catalog); ok {
		return n.(*Names)
	}
	kept, _ := names.LoadOrStore(catalog, namesIn(Rows(catalog)))
	return kept.(*Names)
}

func namesIn(rows [][]string) *Names {
	n := &Names{ByName: map[string]OID{}, ByOID: map[OID]string{}}
	for _, row := range rows {
		oid := parseOID(row[0])
		n.ByName[row[1]], n.ByOID[oid] = oid, row[1]
	}
	return n
}

// column gives the rows of a table of one column.
func column(name string) (out []string) {
	lines(name, 1, func(l line) { out = append(out, l[0]) })
	return out
}

var zonesOnce = sync.OnceValue(func() []string { return column("zones") })

// Zones lists the names of time zones. The result must not be changed.
func Zones() []string { return zonesOnce() }

// Keywords gives the rows of pg_get_keywords() as texts.
func Keywords() (out [][]string) {
	lines("keywords", 5, func(l line) { out = append(out, l) })
	return out
}

var stopWordsOnce = sync.OnceValue(func() map[[2]string]bool {
	out := map[[2]string]bool{}
	lines("stopwords", 2, func(l line) {
		for _, word := range l.words(1) {
			out[[2]string{l[0], word}] = true
		}
	})
	return out
})

// IsStopWord reports whether the text search dictionary of a language drops a word.
func IsStopWord(language, word string) bool { return stopWordsOnce()[[2]string{language, word}] }

// TokenTypes gives the rows of ts_token_type() for the default parser as texts.
func TokenTypes() (out [][]string) {
	lines("tokens", 3, func(l line) { out = append(out, l) })
	return out
}

var encodingsOnce = sync.OnceValue(func() []string { return column("encodings") })

// Encodings lists the names of character encodings by their numbers. The result must not be changed.
func Encodings() []string { return encodingsOnce() }

// Setting is what pg_settings says of a parameter, whatever its value.
type Setting struct {
	Context, Type, Unit string
	Choices             []string
}

func readSettings(table string) map[string]Setting {
	out := map[string]Setting{}
	lines(table, 5, func(l line) { out[l[0]] = Setting{l[1], l[2], l[3], l.words(4)} })
	return out
}

// TokenNumber gives the number of a kind of token, 0 if there is no such kind.
func TokenNumber(name string) int32 {
	for i, kind := range TokenTypes() {
		if kind[1] == name {
			return int32(i + 1)
		}
	}
	return 0
}

// Mapping says that a text search configuration asks a dictionary about a kind of token.
type Mapping struct {
	Token      string
	Dictionary OID
}

var mappingsOnce = sync.OnceValue(func() map[OID][]Mapping {
	out, kinds := map[OID][]Mapping{}, TokenTypes()
	for _, row := range Rows("pg_ts_config_map") {
		l := line(row)
		out[l.oid(0)] = append(out[l.oid(0)], Mapping{kinds[l.int(1)-1][1], l.oid(3)})
	}
	return out
})

// Mappings lists those of one of PostgreSQL's own configurations. The result must not be changed.
func Mappings(config OID) []Mapping { return mappingsOnce()[config] }
