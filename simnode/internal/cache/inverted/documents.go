package inverted

import (
	"github.com/anywriter/anywriter/simnode/internal/value/hstore"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonpath"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// documents is the form of jsonb. The keys of the outermost object have the terms of strings in an
// array: the operator ? finds both.
type documents struct {
	// anywhere gives each scalar a second term without its keys, for paths with wildcards.
	anywhere bool
}

// anyPath stands for the keys in such a term. It is no UTF-8, so no key begins with it.
const anyPath = "\xff"

func (f documents) terms(k key, to []string, d types.Datum) []string {
	v := d.(*jsonb.Value)
	for _, name := range v.Keys {
		to = append(to, k.name(name))
	}
	return f.leaves(k, to, nil, v)
}

func (documents) serves(op string, key, value types.OID) bool {
	return op == "@>" && value == key || op == "?" || op == "?|" || op == "?&" || (op == "@?" || op == "@@") && value == jsonpath.OID
}

func (f documents) search(k key, op string, value types.Datum, _ Settings) Search {
	switch v := value.(type) {
	case *jsonb.Value:
		return allOf(each(documents{}.leaves(k, nil, nil, v))...)
	case *jsonpath.Path:
		if op == "@@" {
			return pathSearch{f, k}.predicate(v.Root, place{}, true)
		}
		filters, _ := pathSearch{f, k}.items(v.Root, place{})
		return filters
	}
	return k.names(op, value)
}

// leaves has a term for each scalar together with the keys that lead to it.
func (f documents) leaves(k key, terms []string, path []byte, v *jsonb.Value) []string {
	if v.IsScalar() {
		if f.anywhere {
			terms = append(terms, k.leaf([]byte(anyPath), v))
		}
		return append(terms, k.leaf(path, v))
	}
	for i, item := range v.Items {
		inner := path
		if v.Kind == jsonb.Object {
			inner = append(append(path, v.Keys[i]...), 0)
		}
		terms = f.leaves(k, terms, inner, item)
	}
	return terms
}

func (k key) leaf(path []byte, v *jsonb.Value) string { return k.hashed(v.AppendKey(path)) }

func (k key) name(s string) string { return k.leaf(nil, jsonb.NewString(s)) }

// names is the search for the operators ?, ?| and ?&.
func (k key) names(op string, value types.Datum) Search {
	list, ok := value.(*types.Array)
	if !ok {
		return exactly(k.name(value.(string)))
	}
	var parts []Search
	for _, d := range list.Items {
		if name, ok := d.(string); ok {
			parts = append(parts, exactly(k.name(name)))
		}
	}
	if op == "?|" {
		return anyOf(parts...)
	}
	return allOf(parts...)
}

// pairs is the form of hstore: that of the same object in jsonb.
type pairs struct{ documents }

func (p pairs) terms(k key, to []string, d types.Datum) []string {
	return p.documents.terms(k, to, d.(*hstore.Map).JSONB())
}

func (p pairs) search(k key, op string, value types.Datum, s Settings) Search {
	if m, ok := value.(*hstore.Map); ok {
		value = m.JSONB()
	}
	return p.documents.search(k, op, value, s)
}
