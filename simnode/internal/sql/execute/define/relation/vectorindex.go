package relation

import (
	"math"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
	"github.com/anywriter/anywriter/simnode/internal/value/vector"
)

// maxIndexedDims has the most dimensions that hnsw and ivfflat can index, by the type of the key.
var maxIndexedDims = map[types.OID]int32{
	types.OID(vector.Single): 2000, types.OID(vector.Half): 4000, types.OID(vector.Sparsevec): math.MaxInt32, types.Bit: 64000,
}

// checkVectorKey returns the error that pgvector raises when it builds an index over a key with
// this operator class, type and modifier. It returns nil for an index of another method.
//
// The dimensions are checked at once on a table without partitions, and not again by REINDEX.
func (d *draft) checkVectorKey(ix *catalog.Index, class string, key types.OID, typmod int32) error {
	if !ix.Approximate() {
		return nil
	}
	limit, supported := maxIndexedDims[d.Meaning().Values.BaseType(key)]
	switch {
	case !supported:
		return sqlerr.New("0A000", "type not supported for %s index", ix.Method)
	case typmod < 0:
		return sqlerr.New("22023", "column does not have dimensions")
	case typmod > limit:
		return sqlerr.New("54000", "column cannot have more than %d dimensions for %s index", limit, ix.Method)
	case ix.Method == "ivfflat" && typmod == 1 && isAngular(class):
		return sqlerr.New("22023", "dimensions must be greater than one for this opclass")
	case ix.Method == "hnsw" && intParameter(ix, "ef_construction", 64) < 2*intParameter(ix, "m", 16):
		return sqlerr.New("22023", "ef_construction must be greater than or equal to 2 * m")
	}
	return nil
}

// isAngular reports whether ivfflat clusters the keys of an operator class by their direction.
func isAngular(class string) bool {
	switch class {
	case "vector_ip_ops", "vector_cosine_ops", "halfvec_ip_ops", "halfvec_cosine_ops":
		return true
	}
	return false
}

// intParameter returns a storage parameter of an index, or its default.
func intParameter(ix *catalog.Index, name string, byDefault int) int {
	if n, ok := count.number(catalog.Option(ix.With, name)); ok {
		return int(n)
	}
	return byDefault
}
