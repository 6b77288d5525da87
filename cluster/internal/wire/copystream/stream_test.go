package copystream

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// blankCodec encodes an int as that many zero bytes.
type blankCodec struct{ pgtype.ByteaCodec }

func (c blankCodec) PlanEncode(*pgtype.Map, uint32, int16, any) pgtype.EncodePlan { return c }

func (blankCodec) Encode(size any, buf []byte) ([]byte, error) {
	longer := make([]byte, len(buf)+size.(int))
	copy(longer, buf)
	return longer, nil
}

// The length of a field has 32 bits. If it wrapped around, the server would read the rest of the
// value as further rows.
func TestOversizedValueIsRefused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	types := pgtype.NewMap()
	types.RegisterType(&pgtype.Type{Name: "bytea", OID: pgtype.ByteaOID, Codec: blankCodec{}})
	fill := func(size int) error {
		fields := []pgconn.FieldDescription{{Name: "data", DataTypeOID: pgtype.ByteaOID}}
		return New(pgx.CopyFromRows([][]any{{size}}), types, fields).fill()
	}
	require.NoError(t, fill(1<<20))
	require.ErrorContains(t, fill(1<<30), "column data: the row is too large")
}
