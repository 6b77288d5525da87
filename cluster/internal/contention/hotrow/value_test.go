package hotrow

import (
	"database/sql"
	"database/sql/driver"
	"math/big"
	"net/netip"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/assert"
)

// compositesOf returns arguments of many types that all hold n.
func compositesOf(n int64) []any {
	text, at := strconv.FormatInt(n, 10), time.Unix(n, 0)
	return []any{
		[]int64{7, n},
		[]string{text},
		[][]byte{{byte(n)}},
		[]any{&n},
		[]time.Time{at},
		&at,
		pgtype.Int8{Int64: n, Valid: true},
		&pgtype.Text{String: text},
		[]pgtype.UUID{{Bytes: [16]byte{15: byte(n)}}},
		pgtype.Numeric{Int: big.NewInt(n)},
		pgtype.Timestamptz{Time: at},
		sql.Null[int64]{V: n},
		struct{ id int64 }{n},
		&struct{ id int64 }{n},
		struct{ id *int64 }{&n},
		struct{ ids any }{[]int64{n}},
		struct{ decimal *big.Int }{big.NewInt(n)},
		netip.AddrFrom4([4]byte{3: byte(n)}),
		pgx.NamedArgs{"id": n, "other": 7},
	}
}

func TestCompositesAreToldApart(t *testing.T) {
	same, other := compositesOf(1), compositesOf(2)
	for i, a := range compositesOf(1) {
		assert.Equal(t, featuresOf(true, "select", a), featuresOf(true, "select", same[i]), "%T", a)
		assert.NotEqual(t, featuresOf(true, "select", a), featuresOf(true, "select", other[i]), "%T", a)
	}
}

func TestCyclicArgument(t *testing.T) {
	cycle := make([]any, 2)
	cycle[0], cycle[1] = cycle, cycle
	assert.NotZero(t, featuresOf(true, "select", cycle).exact)
}

// guardedID is a Valuer whose fields only its method may read.
type guardedID struct {
	mu        sync.Mutex
	ID, Calls int64
}

func (g *guardedID) Value() (driver.Value, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.Calls++
	return g.ID, nil
}

func TestValuerIsNeverCalled(t *testing.T) {
	m, id := newTestRegistry(), &guardedID{ID: 1}
	m.conflict(opOf("update", id), "")
	assert.True(t, m.IsContended(opOf("update", id)))
	assert.NotNil(t, m.NewTicket(opOf("update", id), nil))
	assert.Zero(t, id.Calls)
}

func TestSharedPartsAreNotRead(t *testing.T) {
	type parent struct{ Visits int64 }
	type child struct {
		Parent *parent
		Cache  []int64 `json:"-"`
	}
	assert.Equal(t, hashValue(child{&parent{1}, []int64{1}}), hashValue(child{&parent{2}, []int64{2}}))
	assert.Equal(t, hashValue(&guardedID{ID: 1}), hashValue(&guardedID{ID: 2}))
}

func TestMapsAreToldApart(t *testing.T) {
	document := func(id int) any { return map[string]any{"id": id, "name": "a", "tags": []string{"b"}} }
	assert.Equal(t, hashValue(document(1)), hashValue(document(1)))
	assert.NotEqual(t, hashValue(document(1)), hashValue(document(2)))
}
