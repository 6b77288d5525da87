package hotrow

import (
	"reflect"
	"slices"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/wire/argtype"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// valueSlots is the number of arguments, and of literals, that are hashed separately. Further
// values share the last slot.
const valueSlots = 8

// Op is an autocommit statement or the first statement of a transaction. The zero value is no
// statement. Hashing is deferred, because most statements never meet a conflict. An Op is not
// safe for concurrent use.
type Op struct {
	sql    string
	args   []any
	values [valueSlots]uint32 // values has the hashes of the arguments once args is nil.
	tx     bool
	vague  bool // vague is features.vague; it covers the arguments once args is nil.
}

// Set stores a statement. The arguments of a transaction are hashed at once, because its
// conflict may come at COMMIT. Other arguments must stay unchanged until Clear.
func (o *Op) Set(tx bool, sql string, args []any) {
	o.sql, o.args, o.values, o.tx = sql, args, [valueSlots]uint32{}, tx
	o.vague = tx
	if tx {
		o.hashArgs()
	}
}

// MarkBatch records, after Set, that the statement stands for several.
func (o *Op) MarkBatch() { o.vague = true }

// SQL returns the statement's text, or "".
func (o *Op) SQL() string { return o.sql }

// Clear forgets the statement.
func (o *Op) Clear() { o.sql, o.args = "", nil }

func (o *Op) hashArgs() {
	var hasher valueHasher
	for i, a := range o.args {
		v := &o.values[min(i, valueSlots-1)]
		*v = uint32(mix(uint64(*v), hasher.hash(a)) >> 32)
	}
	o.args = nil
	o.vague = o.vague || hasher.skipped
}

// Only these many bytes of a value and of a statement are hashed, which bounds the cost.
const (
	maxValueBytes = 64
	maxTextBytes  = 1024
)

func hashText[T string | []byte](text T) uint64 {
	h := uint64(len(text))
	for i := range min(len(text), maxValueBytes) {
		h = mix(h, uint64(text[i]))
	}
	return h
}

// mix adds a word to a hash. A weak hash suffices: after a collision unrelated work shares a
// limiter, whose limit then grows.
func mix(h, word uint64) uint64 { return (h ^ h>>29 ^ word + 1) * 0x9e3779b97f4a7c15 }

// features describe an Op by hashes.
type features struct {
	shape  uint64                 // shape covers the text without literals, comments and spaces.
	values [2 * valueSlots]uint32 // values covers the arguments, then the literals.
	exact  uint64                 // exact covers shape and values.
	// vague is set if work on other rows may have the same hashes: it has further statements, or an
	// argument that can't be read.
	vague bool
}

func (o *Op) features() (f features) {
	o.hashArgs()
	copy(f.values[:], o.values[:])
	f.vague = o.vague
	if o.tx {
		f.shape = 1 // a statement in a transaction differs from the same statement in autocommit
	}
	literals := 0
	for text := o.sql[:min(len(o.sql), maxTextBytes)]; text != ""; {
		n, kind := token(text)
		switch kind {
		case stmtclass.Name, stmtclass.Symbol:
			f.shape = mix(f.shape, hashText(text[:n]))
		case stmtclass.Literal:
			v := &f.values[valueSlots+min(literals, valueSlots-1)]
			*v = uint32(mix(uint64(*v), hashText(text[:n])) >> 32)
			literals++
		}
		text = text[n:]
	}
	f.exact = f.shape
	for _, v := range f.values {
		f.exact = mix(f.exact, uint64(v))
	}
	return f
}

// token returns the length and kind of the first token of text. A dollar quote mostly holds SQL,
// as in DO, so its contents count as tokens too.
func token(text string) (int, stmtclass.Lexeme) {
	kind, n := stmtclass.Scan(text)
	if kind == stmtclass.Literal && text[0] == '$' {
		return 1, stmtclass.Symbol
	}
	return n, kind
}

// Shape returns a hash of a statement's text without its literals and comments.
func Shape(sql string) uint64 { return (&Op{sql: sql}).features().shape }

// HashesFully reports whether an Op is certain to hash all of sql and args, so that statements with
// other values have other hashes.
func HashesFully(sql string, args []any) bool {
	if len(sql) > maxTextBytes {
		return false
	}
	for text := sql; text != ""; {
		n, kind := token(text)
		if kind != stmtclass.Blank && n > maxValueBytes {
			return false
		}
		text = text[n:]
	}
	return !slices.ContainsFunc(args, func(a any) bool { return !hashesValueFully(a) })
}

func hashesValueFully(a any) bool {
	switch a := a.(type) {
	case nil, time.Time:
		return true
	case []byte:
		return len(a) <= maxValueBytes
	}
	if argtype.MayBeGuarded(reflect.TypeOf(a)) {
		return false
	}
	v := reflect.Indirect(reflect.ValueOf(a))
	if v.Kind() == reflect.String || v.Kind() == reflect.Array && v.Type().Elem().Kind() == reflect.Uint8 {
		return v.Len() <= maxValueBytes
	}
	return v.CanInt() || v.CanUint() || v.CanFloat() || v.Kind() == reflect.Bool
}
