package contention

import (
	"hash/maphash"
	"reflect"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/internal/wire/argtype"
)

// Statement is the text and the arguments of a statement.
type Statement struct {
	SQL  string
	Args []any
	// Batch is set if the statement represents a batch.
	Batch *pgx.Batch
	// Sent, if not nil, has the texts and values that the server has got. A Valuer in Args may yield its
	// value only once.
	Sent interface{ Inputs() []any }
}

// hash extends prefix by the complete text and arguments. It is much slower than the hashes of
// package hotrow, and is used only after a raised conflict.
func (s *Statement) hash(seed maphash.Seed, prefix uint64) (h uint64) {
	// An argument's Value method may panic. Encoding the argument reports that.
	defer func() { _ = recover() }()
	extend := func(sql string, args []any) {
		h = combine(seed, h, combine(seed, maphash.String(seed, sql), hashValue(seed, reflect.ValueOf(args), maxDepth)))
	}
	h = prefix
	if s.Sent != nil {
		extend(s.SQL, s.Sent.Inputs())
		return h
	}
	if s.Batch == nil {
		extend(s.SQL, s.Args)
		return h
	}
	for _, q := range s.Batch.QueuedQueries {
		extend(q.SQL, q.Arguments)
	}
	return h
}

func combine(seed maphash.Seed, a, b uint64) uint64 { return maphash.Comparable(seed, [2]uint64{a, b}) }

// maxDepth is the number of pointers, interfaces and containers that hashValue descends into.
// It ends the descent into a cyclic value.
const maxDepth = 10

// hashValue hashes what an encoder would see of v: the result of a Value method, or else the
// exported contents. Addresses don't count, nor does memory that other methods may guard.
func hashValue(seed maphash.Seed, v reflect.Value, depth int) (h uint64) {
	kind := v.Kind()
	if depth == 0 || kind == reflect.Invalid || (kind == reflect.Pointer || kind == reflect.Interface) && v.IsNil() {
		return 0
	}
	child := func(v reflect.Value) uint64 { return hashValue(seed, v, depth-1) }
	switch a := v.Interface().(type) {
	case []byte:
		return maphash.Bytes(seed, a)
	case time.Time:
		return uint64(a.UnixNano())
	}
	// This finds a driver.Valuer without importing database/sql/driver. Encoding the argument
	// reports an error of Value.
	if m := v.MethodByName("Value"); m.IsValid() && m.Type().NumIn() == 0 && m.Type().NumOut() == 2 {
		return child(m.Call(nil)[0])
	}
	if argtype.MayBeGuarded(v.Type()) {
		return 0
	}
	switch kind {
	case reflect.Pointer, reflect.Interface:
		return child(v.Elem())
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			h = combine(seed, h, child(v.Index(i)))
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			h += combine(seed, child(key), child(value)) // the sum doesn't depend on the order
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanInterface() {
				h = combine(seed, h, child(field))
			}
		}
	case reflect.Func, reflect.Chan, reflect.UnsafePointer:
	default:
		return maphash.Comparable(seed, v.Interface())
	}
	return h
}
