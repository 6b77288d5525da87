package hotrow

import (
	"database/sql"
	"database/sql/driver"
	"fmt"
	"math/big"
	"net/netip"
	"strconv"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/assert"
)

type ownUUID [16]byte

func (u ownUUID) Value() (driver.Value, error) { return u[:], nil }

type flatID struct {
	n     int64
	text  string
	parts [2]int64
}

func (id flatID) Value() (driver.Value, error) { return id.n, nil }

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
		big.NewInt(n),
		ownUUID{15: byte(n)},
		&uuid.UUID{15: byte(n)},
		flatID{n: n},
		[]any{flatID{text: text}},
		sql.Null[flatID]{V: flatID{parts: [2]int64{1: n}}},
		[]ownUUID{{15: byte(n)}},
		pgtype.FlatArray[int64]{n},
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

// These types hold a number or a time as libraries for decimals and dates do.
type (
	decimal struct {
		digits   *big.Int
		exponent int32
	}
	nullDecimal struct {
		Decimal decimal
		Valid   bool
	}
	fraction struct{ rat *big.Rat }
	wei      struct{ big.Int }
	date     struct{ time.Time }
	instant  struct{ at time.Time }
)

func (d decimal) Value() (driver.Value, error) { return fmt.Sprint(d.digits, "e", d.exponent), nil }

func wrappedValuesOf(n int64) []any {
	d := decimal{digits: big.NewInt(n)}
	return []any{
		d,
		nullDecimal{d, true},
		sql.Null[decimal]{V: d},
		pgx.NamedArgs{"amount": d},
		fraction{big.NewRat(1, n)},
		wei{*big.NewInt(n)},
		date{time.Unix(n, 0)},
		instant{time.Unix(n, 0)},
	}
}

func TestWrappedNumbersAndTimesNameTheirRow(t *testing.T) {
	const update = "update t set n = n - $1 where n >= $1"
	same, other := wrappedValuesOf(1), wrappedValuesOf(2)
	for i, a := range wrappedValuesOf(1) {
		m := newTestRegistry()
		for range toleratedBurst + 1 {
			m.conflict(txOf(update, a), "")
		}
		assert.True(t, m.IsContended(txOf(update, same[i])), "%T", a)
		assert.False(t, m.IsContended(txOf(update, other[i])), "%T", a)
	}
}

func TestDecimalBesideALockIsNotRead(t *testing.T) {
	type total struct {
		mu  *sync.Mutex
		sum *big.Int
	}
	assert.NotZero(t, featuresOf(true, "select", total{new(sync.Mutex), big.NewInt(1)}).opaque)
	assert.NotZero(t, featuresOf(true, "select", &decimal{digits: big.NewInt(1)}).opaque)
}

func TestDecimalThatIsOnlyANewValueIsLeftOut(t *testing.T) {
	const update = "update t set n = n + $1 where id = $2"
	one, two := decimal{digits: big.NewInt(1)}, decimal{digits: big.NewInt(2)}
	assert.Equal(t, featuresOf(false, update, &guardedID{}, 7), featuresOf(false, update, one, 7))
	assert.Equal(t, featuresOf(true, update, one, 7), featuresOf(true, update, two, 7))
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
	var last *Conflict
	for range toleratedBurst + 1 {
		last = m.conflict(opOf("update", id), "")
	}
	assert.False(t, m.IsContended(opOf("update", id)), "its row is unknown")
	assert.NotNil(t, m.NewTicket(opOf("update", id), last))
	assert.Zero(t, id.Calls)
}

func TestOnlyRetriesOnOneRowShareALimiterByAnOpaqueArgument(t *testing.T) {
	for name, c := range map[string]struct {
		arg    any
		params func(row byte) [][]byte
	}{
		"positional": {&guardedID{}, func(row byte) [][]byte { return [][]byte{{row}} }},
		"named":      {pgx.NamedArgs{"a": 1, "id": &guardedID{}}, func(row byte) [][]byte { return [][]byte{{1}, {row}} }},
	} {
		m := newTestRegistry()
		retryOn := func(row byte) *Ticket {
			op := txOf("update", c.arg)
			op.SetEncoded(c.params(row))
			return m.NewTicket(txOf("update", c.arg), m.conflict(op, ""))
		}
		for range 10 * toleratedBurst {
			retryOn(1)
			retryOn(2)
		}
		assert.Same(t, retryOn(1).limiters[0], retryOn(1).limiters[0], name)
		assert.NotSame(t, retryOn(1).limiters[0], retryOn(2).limiters[0], name)
		assert.Nil(t, retryOn(2).limiters[1], name)
		assert.Nil(t, m.NewTicket(txOf("update", c.arg), nil), name)
	}
}

// The methods of these types could take a lock that their fields don't show.
type (
	guardedMap    map[string]int64
	guardedSlice  []int64
	guardedNumber int64
	guardedFields struct{ IDs []int64 }
)

func (guardedMap) Value() (driver.Value, error)     { return nil, nil }
func (guardedSlice) Value() (driver.Value, error)   { return nil, nil }
func (*guardedNumber) Value() (driver.Value, error) { return nil, nil }
func (guardedFields) MarshalJSON() ([]byte, error)  { return nil, nil }

func TestSharedPartsAreNotRead(t *testing.T) {
	type parent struct{ Visits int64 }
	type child struct {
		Parent *parent
		Cache  []int64 `json:"-"`
	}
	sharing := func(n int64) (args []any) {
		for _, a := range []any{
			child{&parent{n}, []int64{n}},
			&guardedID{ID: n},
			&flatID{n: n},
			[]flatID{{n: n}},
			guardedMap{"id": n},
			guardedSlice{n},
			(*guardedNumber)(&n),
			guardedFields{[]int64{n}},
			&guardedFields{[]int64{n}},
		} {
			args = append(args, a, &a, []any{a}, sql.Null[any]{V: a}, pgx.NamedArgs{"a": a}, map[string]any{"a": a})
		}
		return args
	}
	other := sharing(2)
	for i, a := range sharing(1) {
		assert.Equal(t, featuresOf(true, "select", a), featuresOf(true, "select", other[i]), "%#v", a)
		assert.False(t, HashesFully("select", []any{a}), "%#v", a)
	}
}

func TestMapsAreToldApart(t *testing.T) {
	document := func(id int) features {
		return featuresOf(true, "select", map[string]any{"id": id, "name": "a", "tags": []string{"b"}})
	}
	assert.Equal(t, document(1), document(1))
	assert.NotEqual(t, document(1), document(2))
}

func TestOnlyANewValueOfAnUpdateIsLeftOut(t *testing.T) {
	opaque := &guardedID{}
	for _, c := range []struct {
		sql    string
		args   []any
		queues bool
	}{
		{"update t set n = n + $1 where id = 1", []any{opaque}, true},
		{"/* where */ UPDATE t SET n = $2, s = 'from' WHERE id = $1", []any{1, opaque}, true},
		{"update t set n = $1 where id = $2", []any{opaque, opaque}, false},
		{"update t set n = $1 WHERE id = $1", []any{opaque}, false},
		{"update t set n = 1 from f($1) where id = f", []any{opaque}, false},
		{"update t set n = 1; call f($1)", []any{opaque}, false},
		{"update t set n = $2 where id = $1", []any{pgx.QueryExecModeExec, opaque, 1}, false},
		{"update t set n = @n where id = @id", []any{pgx.NamedArgs{"n": 1, "id": opaque}}, false},
		{"update t set n = $8 where id = $9", []any{1, 2, 3, 4, 5, 6, 7, 8, opaque}, false},
		{"insert into t values ($1)", []any{opaque}, false},
	} {
		m := newTestRegistry()
		for range toleratedBurst + 1 {
			m.conflict(opOf(c.sql, c.args...), "")
		}
		assert.Equal(t, c.queues, m.IsContended(opOf(c.sql, c.args...)), c.sql)
		assert.False(t, m.IsContended(opOf("update t set n = n + $1 where id = 2", opaque)), c.sql)
	}
}
