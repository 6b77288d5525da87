package copydata

import (
	"encoding/binary"
	"io"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// signature begins binary data.
const signature = "PGCOPY\n\xff\r\n\x00"

// need gives the next n bytes.
func (r *Reader) need(n int) ([]byte, error) {
	if n == 0 {
		return nil, nil
	}
	if _, ok, err := r.at(n - 1); err != nil || !ok {
		if err == nil {
			err = errEarlyEnd()
		}
		return nil, err
	}
	return r.take(n, 0), nil
}

func errEarlyEnd() error { return sqlerr.New("22P04", "unexpected EOF in COPY data") }

// preamble reads what stands before the first tuple.
func (r *Reader) preamble() error {
	head, err := r.headerPart("COPY file signature not recognized", len(signature))
	if err != nil {
		return err
	}
	if string(head) != signature {
		return sqlerr.New("22P04", "COPY file signature not recognized")
	}
	flags, err := r.headerPart("invalid COPY file header (missing flags)", 4)
	if err != nil {
		return err
	}
	if bits := binary.BigEndian.Uint32(flags); bits&(1<<16) != 0 {
		return sqlerr.New("22P04", "invalid COPY file header (WITH OIDS)")
	} else if bits>>17 != 0 {
		return sqlerr.New("22P04", "unrecognized critical flags in COPY file header")
	}
	raw, err := r.headerPart("invalid COPY file header (missing length)", 4)
	if err != nil {
		return err
	}
	size := int32(binary.BigEndian.Uint32(raw))
	if size < 0 {
		return sqlerr.New("22P04", "invalid COPY file header (missing length)")
	}
	_, err = r.headerPart("invalid COPY file header (wrong length)", int(size))
	return err
}

// headerPart is need for a part of the header; missing is the error if the data end in it.
func (r *Reader) headerPart(missing string, n int) ([]byte, error) {
	part, err := r.need(n)
	if err != nil && r.drained {
		err = sqlerr.New("22P04", "%s", missing)
	}
	return part, err
}

// tuple reads a row of binary data.
func (r *Reader) tuple() ([]Field, error) {
	if !r.begun {
		r.begun = true
		if err := r.preamble(); err != nil {
			return nil, err
		}
	}
	r.line++
	if _, ok, err := r.at(0); err != nil || !ok {
		if err == nil {
			err = io.EOF // as PostgreSQL, which tolerates a missing trailer
		}
		return nil, err
	}
	raw, err := r.need(2)
	if err != nil {
		return nil, err
	}
	count := int(int16(binary.BigEndian.Uint16(raw)))
	if count == -1 {
		if _, ok, err := r.at(0); err != nil || ok {
			if err == nil {
				err = sqlerr.New("22P04", "received copy data after EOF marker")
			}
			return nil, err
		}
		return nil, io.EOF
	}
	if count != len(r.columns) {
		return nil, sqlerr.New("22P04", "row field count is %d, expected %d", count, len(r.columns))
	}
	r.fields = r.fields[:0]
	for _, name := range r.columns {
		r.Column = name
		f, err := r.binaryField()
		if err != nil {
			return nil, err
		}
		r.fields = append(r.fields, f)
	}
	r.Column = ""
	return r.fields, nil
}

func (r *Reader) binaryField() (Field, error) {
	raw, err := r.need(4)
	if err != nil {
		return Field{}, err
	}
	size := int32(binary.BigEndian.Uint32(raw))
	if size == -1 {
		return Field{Null: true}, nil
	}
	if size < 0 {
		return Field{}, sqlerr.New("22P04", "invalid field size")
	}
	value, err := r.need(int(size))
	return Field{Value: string(value)}, err
}
