package argmemo_test

import (
	"database/sql/driver"
	"encoding/json"
	"slices"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/wire/argmemo"
)

// ticket returns the next number for each call of Value, in the form that wrap gives it.
type ticket struct {
	last *int
	wrap func(string) any
}

func (t ticket) Value() (driver.Value, error) {
	*t.last++
	return t.wrap(strconv.Itoa(*t.last)), nil
}

// ticketDocument is ticket with another method.
type ticketDocument struct{ last *int }

func (d ticketDocument) MarshalJSON() ([]byte, error) {
	*d.last++
	return json.Marshal(*d.last)
}

func TestValuersAreAskedOnceBesideOtherArguments(t *testing.T) {
	var shared string
	asText := func(s string) any { return s }
	byPointer := func(s string) any {
		shared = s
		return &shared
	}
	for name, middle := range map[string]func(last *int) any{
		"a Valuer":                func(last *int) any { return ticket{last, asText} },
		"a Valuer with a pointer": func(last *int) any { return ticket{last, byPointer} },
		"a Marshaler":             func(last *int) any { return ticketDocument{last} },
	} {
		var (
			last int
			memo argmemo.Memo
		)
		args := []any{ticket{&last, asText}, "plain", middle(&last), ticket{&last, byPointer}}
		desc := &pgconn.StatementDescription{ParamOIDs: []uint32{pgtype.TextOID, pgtype.TextOID, pgtype.JSONOID, pgtype.TextOID}}
		for range 2 {
			var e argmemo.Encoder
			require.NoError(t, e.Encode(&memo, pgtype.NewMap(), desc, args), name)
			require.Equal(t, [][]byte{[]byte("1"), []byte("plain"), []byte("2"), []byte("3")}, e.ParamValues, name)
		}
		require.Equal(t, 3, last, name)
	}
}

func TestValuersCostNoAllocationEach(t *testing.T) {
	// The stand-ins, the arguments with them, and the test of pgx's plans.
	const valuers, maxMoreAllocations = 1000, 30
	types, e := pgtype.NewMap(), new(argmemo.Encoder)
	args := slices.Repeat([]any{ticket{new(int), func(string) any { return "text" }}}, valuers)
	desc := &pgconn.StatementDescription{ParamOIDs: slices.Repeat([]uint32{pgtype.TextOID}, valuers)}
	ofPgx := testing.AllocsPerRun(3, func() { require.NoError(t, e.Build(types, desc, args)) })
	ours := testing.AllocsPerRun(3, func() { require.NoError(t, e.Encode(new(argmemo.Memo), types, desc, args)) })
	require.LessOrEqual(t, ours, ofPgx+maxMoreAllocations)
}
