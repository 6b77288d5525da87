package certify

import (
	"cmp"
	"slices"
	"sort"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// runs is a large set of keys, kept in the slices that they came in: each is sorted, and
// ends below the beginning of the next. An origin sends its parts that way, so that adding
// one copies nothing.
type runs [][]txlog.KeyRef

func byKey(a, b txlog.KeyRef) int { return cmp.Compare(a.Key, b.Key) }

// reaching gives the position of the first run that doesn't end below key.
func (r runs) reaching(key txlog.Key) int {
	return sort.Search(len(r), func(i int) bool { return r[i][len(r[i])-1].Key >= key })
}

// with adds keys, which it keeps and doesn't change.
func (r runs) with(keys []txlog.KeyRef) runs {
	if len(keys) == 0 {
		return r
	}
	if !slices.IsSortedFunc(keys, byKey) {
		keys = slices.SortedFunc(slices.Values(keys), byKey)
	}
	from := r.reaching(keys[0].Key)
	to := from
	for to < len(r) && r[to][0].Key <= keys[len(keys)-1].Key {
		to++
	}
	if to > from {
		keys = append(slices.Concat(r[from:to]...), keys...)
		slices.SortFunc(keys, byKey)
	}
	return slices.Replace(r, from, to, keys)
}

// mode gives the mode in which the set has a key.
func (r runs) mode(key txlog.Key) (txlog.Mode, bool) {
	i := r.reaching(key)
	if i == len(r) {
		return 0, false
	}
	at, found := slices.BinarySearchFunc(r[i], txlog.KeyRef{Key: key}, byKey)
	return r[i][at].Mode, found
}
