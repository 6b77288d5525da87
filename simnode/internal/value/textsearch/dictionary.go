package textsearch

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/blevesearch/snowballstem"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Dictionary makes lexemes of words. The zero value is the dictionary simple.
type Dictionary struct {
	stemmer, stopWords string // languages, "" for none
	passes             bool   // passes is set if the dictionary knows only its stop words
	unaccents          bool   // unaccents is set if the dictionary changes a word for the next one
}

// NewDictionary makes a dictionary of a template and its options, given as name=value.
func NewDictionary(template string, options []string) (Dictionary, error) {
	d := Dictionary{unaccents: template == "unaccent"}
	if template != "simple" && template != "snowball" && !d.unaccents {
		return d, sqlerr.Unsupported("text search template " + template)
	}
	for _, option := range options {
		name, value, _ := strings.Cut(strings.ToLower(option), "=")
		supported := stemmers[value] != nil
		switch template + " " + name {
		case "simple stopwords", "snowball stopwords":
			d.stopWords = value
		case "snowball language":
			d.stemmer = value
		case "unaccent rules":
			supported = value == "unaccent"
		case "simple accept":
			d.passes, supported = slices.Contains([]string{"false", "off", "0"}, value), true
			if !d.passes && !slices.Contains([]string{"true", "on", "1"}, value) {
				return d, sqlerr.New("42601", "accept requires a Boolean value")
			}
		default:
			return d, sqlerr.New("22023", "unrecognized %s dictionary parameter: \"%s\"", template, name)
		}
		if !supported {
			return d, sqlerr.Unsupported("a text search dictionary with " + option)
		}
	}
	if template == "snowball" && d.stemmer == "" {
		return d, sqlerr.New("22023", "missing Language parameter")
	}
	return d, nil
}

// DictionaryNamed finds one of PostgreSQL's own dictionaries.
func DictionaryNamed(name string) (Dictionary, error) {
	language := strings.TrimSuffix(name, "_stem")
	switch {
	case name == "simple":
		return Dictionary{}, nil
	case stemmers[language] == nil:
		return Dictionary{}, sqlerr.Unsupported("text search dictionary " + name)
	}
	return Dictionary{stemmer: language, stopWords: language}, nil
}

// Lexize is ts_lexize. The lexeme of a stop word is "".
func (d Dictionary) Lexize(word string) (lexeme string, known bool) {
	if d.unaccents {
		lexeme = Unaccent(word)
		return lexeme, lexeme != word
	}
	word = strings.ToLower(word)
	switch {
	case d.stopWords != "" && pgdata.IsStopWord(d.stopWords, word):
		return "", true
	case d.stemmer == "":
		return word, !d.passes
	case d.stemmer == "russian":
		word = strings.ReplaceAll(word, "ё", "е")
	}
	env := snowballstem.NewEnv(word)
	stemmers[d.stemmer](env)
	return cmp.Or(env.Current(), word), true
}

// Unaccent applies the rules of the extension unaccent.
func Unaccent(text string) string {
	var out strings.Builder
	for _, c := range text {
		if s, ok := pgdata.Unaccented(c); ok {
			out.WriteString(s)
		} else {
			out.WriteRune(c)
		}
	}
	return out.String()
}

// lexeme gives the form under which a token is found, "" for a stop word. A token that no
// dictionary knows takes no position.
func (c Config) lexeme(t token) (lexeme string, known bool) {
	if len(t.text) > maxWordBytes { // PostgreSQL ignores it, with a notice
		return "", false
	}
	for _, d := range c[t.kind] {
		if word, known := d.Lexize(t.text); d.unaccents {
			t.text = word
		} else if known {
			return word, true
		}
	}
	return "", false
}

// ownConfigs are those of PostgreSQL's configurations whose languages have a stemmer.
var ownConfigs = sync.OnceValue(func() map[string]Config {
	out := map[string]Config{}
	for _, name := range append(slices.Collect(maps.Keys(stemmers)), "simple") {
		out[name] = Config{}
		for _, m := range pgdata.Mappings(pgdata.NamesOf("pg_ts_config").ByName[name]) {
			d, _ := DictionaryNamed(pgdata.NamesOf("pg_ts_dict").ByOID[m.Dictionary]) // it has a stemmer
			out[name][m.Token] = []Dictionary{d}
		}
	}
	return out
})

// ConfigNamed finds one of PostgreSQL's own configurations. The result must not be changed.
func ConfigNamed(name string) (Config, error) {
	if c, ok := ownConfigs()[strings.TrimPrefix(name, "pg_catalog.")]; ok {
		return c, nil
	}
	return nil, sqlerr.Unsupported("text search configuration " + name)
}
