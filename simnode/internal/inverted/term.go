package inverted

import (
	"crypto/sha256"
	"slices"
	"sort"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/index"
	"github.com/anywriter/anywriter/simnode/internal/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// TermSize is the length of a term in bytes. The first byte is the number of the index's key,
// from 1.
const TermSize = 16

// Unknown is the term of a row whose keys couldn't be computed. Every search finds it.
const Unknown = "\x00unknown terms.."

// Keeps reports whether an index is a GIN index with a key that has terms.
func Keeps(table *catalog.Table, ix *catalog.Index) bool {
	return ix.Method == "gin" && slices.ContainsFunc(index.Columns(table, ix), hasTerms)
}

// hasTerms leaves out the types of users and extensions.
func hasTerms(t types.OID) bool {
	info, ok := types.Lookup(t)
	return t == types.JSONB || t == textsearch.VectorOID || ok && info.Elem != 0 && info.Name[0] == '_' && t < catalog.FirstUserOID
}

// Terms returns the terms of a row in an index that Keeps, sorted and joined.
func Terms(table *catalog.Table, ix *catalog.Index, row types.Row) string {
	if ix.Where != "" {
		if ok, err := table.Computed().Holds(ix, row); err == nil && !ok {
			return ""
		}
	}
	values, err := index.Values(table, ix, row)
	if err != nil {
		return Unknown
	}
	var terms []string
	for i, d := range values {
		k := key(i + 1)
		switch v := d.(type) {
		case *jsonb.Value:
			terms = k.names(k.leaves(terms, nil, v), v)
		case *types.Array:
			terms = k.elements(terms, v)
		case *textsearch.Vector:
			for _, l := range v.Lexemes {
				terms = append(terms, k.word(l.Word))
			}
		}
	}
	slices.Sort(terms)
	return strings.Join(slices.Compact(terms), "")
}

// Has reports whether a result of Terms has a term.
func Has(terms, term string) bool {
	_, found := sort.Find(len(terms)/TermSize, func(i int) int { return strings.Compare(term, terms[i*TermSize:][:TermSize]) })
	return found
}

// key makes the terms of one key of an index.
type key byte

// word keeps the beginning of a word, so that prefixes can be searched.
func (k key) word(s string) string {
	term := [TermSize]byte{byte(k)}
	copy(term[1:], s)
	return string(term[:])
}

func (k key) hashed(b []byte) string {
	sum := sha256.Sum256(b)
	sum[0] = byte(k)
	return string(sum[:TermSize])
}

// elements leaves out NULLs, which match nothing.
func (k key) elements(terms []string, a *types.Array) []string {
	var buf []byte
	for _, d := range a.Items {
		if d != nil {
			buf = index.AppendDatum(buf[:0], a.Elem, d)
			terms = append(terms, k.hashed(buf))
		}
	}
	return terms
}

// leaves has a term for each scalar together with the keys that lead to it.
func (k key) leaves(terms []string, path []byte, v *jsonb.Value) []string {
	if v.IsScalar() {
		return append(terms, k.hashed(v.AppendKey(path)))
	}
	for i, item := range v.Items {
		inner := path
		if v.Kind == jsonb.Object {
			inner = append(append(path, v.Keys[i]...), 0)
		}
		terms = k.leaves(terms, inner, item)
	}
	return terms
}

// names has the keys of an object in the form of strings in an array: the operator ? finds both.
func (k key) names(terms []string, v *jsonb.Value) []string {
	for _, name := range v.Keys {
		terms = k.leaves(terms, nil, jsonb.NewString(name))
	}
	return terms
}
