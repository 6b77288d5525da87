package types

import (
	"encoding/binary"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// The binary forms of arrays and composites carry the types of what they hold.

func appendItem(buf []byte, oid OID, d Datum) ([]byte, error) {
	if d == nil {
		return binary.BigEndian.AppendUint32(buf, 0xFFFFFFFF), nil
	}
	at := len(buf)
	buf, err := AppendBinary(append(buf, 0, 0, 0, 0), oid, d)
	if err == nil {
		binary.BigEndian.PutUint32(buf[at:], uint32(len(buf)-at-4))
	}
	return buf, err
}

func appendArrayBinary(buf []byte, a *Array) ([]byte, error) {
	hasNull := uint32(0)
	for _, d := range a.Items {
		if d == nil {
			hasNull = 1
		}
	}
	for _, v := range []uint32{uint32(len(a.Dims)), hasNull, a.Elem} {
		buf = binary.BigEndian.AppendUint32(buf, v)
	}
	for _, d := range a.Dims {
		buf = binary.BigEndian.AppendUint32(buf, uint32(d.Length))
		buf = binary.BigEndian.AppendUint32(buf, uint32(d.Lower))
	}
	var err error
	for _, d := range a.Items {
		if buf, err = appendItem(buf, a.Elem, d); err != nil {
			return buf, err
		}
	}
	return buf, nil
}

func appendRecordBinary(buf []byte, r *Record) ([]byte, error) {
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(r.Values)))
	var err error
	for i, d := range r.Values {
		buf = binary.BigEndian.AppendUint32(buf, r.Fields[i].Type)
		if buf, err = appendItem(buf, r.Fields[i].Type, d); err != nil {
			return buf, err
		}
	}
	return buf, nil
}

// wireReader reads numbers and items; after an error it gives zeros.
type wireReader struct {
	rest []byte
	err  error
}

func (r *wireReader) uint32() uint32 {
	if r.err != nil || len(r.rest) < 4 {
		r.err = sqlerr.New("08P01", "insufficient data left in message")
		return 0
	}
	v := binary.BigEndian.Uint32(r.rest)
	r.rest = r.rest[4:]
	return v
}

func (r *wireReader) item(oid OID, env Env) Datum {
	n := int32(r.uint32())
	if r.err != nil || n < 0 {
		return nil
	}
	if int(n) > len(r.rest) {
		r.err = sqlerr.New("08P01", "insufficient data left in message")
		return nil
	}
	d, err := DecodeBinaryIn(oid, r.rest[:n], env)
	r.rest, r.err = r.rest[n:], err
	return d
}

func (r *wireReader) done(d Datum) (Datum, error) {
	if r.err == nil && len(r.rest) > 0 {
		r.err = sqlerr.New("22P03", "incorrect binary data format")
	}
	if r.err != nil {
		return nil, r.err
	}
	return d, nil
}

func decodeArray(elem OID, b []byte, env Env) (Datum, error) {
	r := &wireReader{rest: b}
	dims, flags, have := r.uint32(), r.uint32(), r.uint32()
	switch {
	case r.err != nil:
		return nil, r.err
	case dims > MaxDims:
		return nil, sqlerr.New("54000", "number of array dimensions (%d) exceeds the maximum allowed (%d)", dims, MaxDims)
	case flags > 1:
		return nil, sqlerr.New("22P03", "invalid array flags")
	case have != elem:
		return nil, sqlerr.New("42804", "binary data has array element type %d (%s) instead of expected %d (%s)",
			have, FormatType(have, NoTypmod), elem, FormatType(elem, NoTypmod))
	}
	out := &Array{Elem: elem}
	count := int64(min(dims, 1))
	for range dims {
		out.Dims = append(out.Dims, Dim{Length: int32(r.uint32()), Lower: int32(r.uint32())})
		count *= int64(out.Dims[len(out.Dims)-1].Length)
	}
	if r.err == nil && (count < 0 || count > int64(len(r.rest))) {
		return nil, sqlerr.New("08P01", "insufficient data left in message")
	}
	for ; count > 0 && r.err == nil; count-- {
		out.Items = append(out.Items, r.item(elem, env))
	}
	if len(out.Items) == 0 {
		out.Dims = nil
	}
	return r.done(out)
}

func decodeRecord(t *UserType, b []byte, env Env) (Datum, error) {
	r := &wireReader{rest: b}
	if n := r.uint32(); r.err == nil && int(n) != len(t.Fields) {
		return nil, sqlerr.New("42804", "wrong number of columns: %d, expected %d", n, len(t.Fields))
	}
	out := &Record{Fields: t.Fields, Values: make([]Datum, len(t.Fields))}
	for i, f := range t.Fields {
		if have := r.uint32(); r.err == nil && have != f.Type {
			return nil, sqlerr.New("42804", "binary data has type %d (%s) instead of expected %d (%s) in record column %d",
				have, FormatType(have, NoTypmod), f.Type, FormatType(f.Type, NoTypmod), i+1)
		}
		out.Values[i] = r.item(f.Type, env)
	}
	return r.done(out)
}
