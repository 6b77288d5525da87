package inverted

import (
	"github.com/anywriter/anywriter/simnode/internal/hstore"
	"github.com/anywriter/anywriter/simnode/internal/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// documents is the form of jsonb. The keys of the outermost object have the terms of strings in an
// array: the operator ? finds both.
type documents struct{}

func (documents) terms(k key, to []string, d types.Datum) []string {
	v := d.(*jsonb.Value)
	for _, name := range v.Keys {
		to = append(to, k.name(name))
	}
	return k.leaves(to, nil, v)
}

func (documents) serves(op string, key, value types.OID) bool {
	return op == "@>" && value == key || op == "?" || op == "?|" || op == "?&"
}

func (documents) search(k key, op string, value types.Datum, _ Settings) Search {
	if v, ok := value.(*jsonb.Value); ok {
		return allOf(each(k.leaves(nil, nil, v))...)
	}
	return k.names(op, value)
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

func (k key) name(s string) string { return k.hashed(jsonb.NewString(s).AppendKey(nil)) }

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
