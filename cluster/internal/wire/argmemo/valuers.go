package argmemo

import (
	"bytes"
	"database/sql/driver"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
)

// This file encodes the first attempt of the usual statement, in which the application's only code is
// Value methods that return basic values. It keeps those values and nothing else, so that a statement
// with thousands of them costs little more than with pgx. Memo.expand leads to the general case.

// askedValuer stands in for a driver.Valuer that has been asked. Its value can't change.
type askedValuer struct {
	original
	value driver.Value
}

// Value implements driver.Valuer.
func (v *askedValuer) Value() (driver.Value, error) { return v.value, nil }

// valuerUse is a Go type for which pgx calls Value if the parameter has the type oid.
type valuerUse struct {
	argType reflect.Type
	oid     uint32
}

// askValuers returns args with a stand-in for each Valuer. It stops and reports false at an argument that
// needs the general case. memo must be new.
func (e *Encoder) askValuers(memo *Memo, types *pgtype.Map, oids []uint32, args []any) (values []any, ok bool) {
	values = args
	uses := make([]valuerUse, 0, 8) // they aren't kept, because the application may register another codec
	for i, arg := range args {
		if isBasicValue(arg) {
			continue
		}
		if use := (valuerUse{reflect.TypeOf(arg), oids[i]}); !slices.Contains(uses, use) || isNil(arg) {
			if e.inert.has(arg) {
				continue
			}
			if !(planner{types: types, inert: &e.inert}).onlyCallsValue(arg, use.oid) {
				return nil, false
			}
			uses = append(uses, use)
		}
		if memo.valuers == nil {
			memo.valuers, values = make([]askedValuer, len(args)), slices.Clone(args)
		}
		value, err := arg.(driver.Valuer).Value()
		if buffer, isBytes := value.([]byte); isBytes {
			value = bytes.Clone(buffer) // the next call of a Valuer may reuse it
		}
		memo.valuers[i] = askedValuer{original{arg}, value}
		if err != nil || !isBasicValue(value) {
			e.track(memo, args)
			memo.args[i].err = err
			return nil, false
		}
		values[i] = &memo.valuers[i]
	}
	return values, true
}

// isBasicValue reports whether a value is an int, or has one of the types that driver.Value lists.
func isBasicValue(value any) bool {
	switch value.(type) {
	case nil, bool, int, int64, float64, string, []byte, time.Time:
		return true
	default:
		return false
	}
}

// onlyCallsValue reports whether pgx calls the argument's own Value method in both formats, and treats an
// askedValuer alike.
func (p planner) onlyCallsValue(arg any, oid uint32) bool {
	if _, isValuer := arg.(driver.Valuer); !isValuer {
		return false
	}
	for _, format := range [...]int16{pgtype.TextFormatCode, pgtype.BinaryFormatCode} {
		receiver, method := p.methodOf(arg, oid, format)
		if method != valueMethod || reflect.TypeOf(receiver) != reflect.TypeOf(arg) {
			return false
		}
		planOf := func(value any) reflect.Type { return reflect.TypeOf(p.types.PlanEncode(oid, format, value)) }
		if planOf(new(askedValuer)) != planOf(valuer{}) {
			return false
		}
	}
	return true
}

// expand turns the results of askValuers into entries of m.args.
func (m *Memo) expand() {
	if m.valuers == nil {
		return
	}
	m.args = make([]keptArg, len(m.valuers))
	for i, v := range m.valuers {
		if v.arg != nil {
			m.args[i].answer = answer{arg: v.arg, method: valueMethod, parts: []answer{{arg: v.value}}}
		}
	}
	m.valuers = nil
}
