package scalars

import (
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/citext"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// partitionSeed is the seed of the hashes that choose a partition.
const partitionSeed = 0x7a5b22367996dcfd

// inHashPartition is satisfies_hash_partition(parent, modulus, remainder, keys…), with which the
// bounds of hash partitions are written. Those have no parent: its OID is 0.
func inHashPartition(call core.Call) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		if args[0] == nil || args[1] == nil || args[2] == nil {
			return false, nil
		}
		if args[0].(uint32) != 0 {
			return nil, sqlerr.Unsupported("satisfies_hash_partition() of a table")
		}
		sum := uint64(0)
		for i, d := range args[3:] {
			if d == nil {
				continue
			}
			h, ok := partitionKey(d)
			if !ok {
				return nil, sqlerr.Unsupported("a hash partition by keys of type " + c.Values.Format(call.Args[i+3], types.NoTypmod))
			}
			switch c.Values.BaseType(call.Args[i+3]) {
			case types.Bpchar:
				h.bytes = []byte(strings.TrimRight(d.(string), " "))
			case types.CharOID:
				n, _ := types.Cast(d, types.CharOID, types.Int4, types.NoTypmod, types.Explicit, c.Values) // can't fail
				h, _ = partitionKey(n)
			}
			sum ^= h.sum(partitionSeed) + 0x49a0f4dd15e5a8e3 + sum<<54 + sum>>7
		}
		return sum%uint64(args[1].(int32)) == uint64(args[2].(int32)), nil
	}}
}

// partitionKey gives what PostgreSQL hashes of a value.
func partitionKey(d types.Datum) (hashed, bool) {
	switch v := d.(type) {
	case string:
		return hashed{bytes: []byte(v)}, true
	case citext.Text:
		return hashed{bytes: []byte(v.Lower())}, true
	case []byte:
		return hashed{bytes: append([]byte{}, v...)}, true
	case [16]byte:
		return hashed{bytes: v[:]}, true
	case int16:
		return hashed{number: uint32(int32(v))}, true
	case int32:
		return hashed{number: uint32(v)}, true
	case uint32:
		return hashed{number: v}, true
	case int64:
		return hashed{number: fold(v)}, true
	case bool:
		if v {
			return hashed{number: 1}, true
		}
		return hashed{}, true
	case types.Date:
		return hashed{number: uint32(int32(v))}, true
	case types.Timestamp, time.Time:
		return hashed{number: fold(micros(v))}, true
	case float32:
		return hashFloat(float64(v)), true
	case float64:
		return hashFloat(v), true
	}
	return hashed{}, false
}
