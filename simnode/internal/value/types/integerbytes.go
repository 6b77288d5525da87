package types

import (
	"encoding/binary"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// integerWidths has the bytes of each integer type. From PostgreSQL 18 on, they cast to and from bytea, with the
// most significant byte first.
var integerWidths = map[OID]int{Int2: 2, Int4: 4, Int8: 8}

// CastSince returns the version of PostgreSQL that has added the explicit cast between two types, or between their arrays,
// if that is later than 15. It returns 0 for all other pairs.
func CastSince(from, to OID) pgdata.Version {
	if f, t := (Env{}).Elem(from), (Env{}).Elem(to); f != 0 && t != 0 {
		from, to = f, t
	}
	if from == Bytea && integerWidths[to] > 0 || to == Bytea && integerWidths[from] > 0 {
		return pgdata.V18
	}
	return 0
}

func addIntegerBytes() {
	for integer, width := range integerWidths {
		tables.casts[castPair{integer, Bytea}] = func(d Datum, _ Env) (Datum, error) {
			return binary.BigEndian.AppendUint64(nil, uint64(toInt64(d)))[8-width:], nil
		}
		tables.casts[castPair{Bytea, integer}] = func(d Datum, _ Env) (Datum, error) {
			b := d.([]byte)
			if len(b) > width {
				return nil, OutOfRange(integer)
			}
			unused := 64 - 8*width
			value := binary.BigEndian.Uint64(append(make([]byte, 8-len(b)), b...))
			return narrow(int64(value<<unused)>>unused, integer)
		}
	}
}
