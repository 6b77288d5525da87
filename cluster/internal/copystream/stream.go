package copystream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// header is the signature, no flags and no extension; see "Binary Format" under COPY in
// PostgreSQL's manual.
const header = "PGCOPY\n\xff\r\n\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00"

var errStopped = errors.New("the COPY has ended")

// Progress says how far a stream was read.
type Progress struct {
	Begun bool  // the source was asked for a row
	Ended bool  // Read has returned io.EOF
	Err   error // of the source, or of one of its values
}

// Stream reads rows from a source. One goroutine may call Read while another calls Stop.
type Stream struct {
	source pgx.CopyFromSource
	types  *pgtype.Map
	fields []pgconn.FieldDescription

	turn     chan struct{} // has an element while Read runs; guards the rest
	progress Progress
	buffer   []byte
	unread   []byte
	rows     int
	drained  bool
}

// New returns the stream of a source whose rows have the given columns.
func New(source pgx.CopyFromSource, types *pgtype.Map, fields []pgconn.FieldDescription) *Stream {
	return &Stream{source: source, types: types, fields: fields, turn: make(chan struct{}, 1)}
}

// Stop waits for a Read that is under way, and makes later ones fail: pgconn's goroutine
// may outlive a COPY whose connection breaks. It may be called once.
func (s *Stream) Stop() Progress {
	s.turn <- struct{}{}
	return s.progress
}

// Read implements io.Reader. A panic of the source becomes an error, because nothing could
// recover it in pgconn's goroutine.
func (s *Stream) Read(p []byte) (n int, err error) {
	select {
	case s.turn <- struct{}{}:
	default:
		return 0, errStopped
	}
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic in the source of rows: %v", v)
		}
		if err != nil && !s.progress.Ended {
			// The source's own io.EOF mustn't look like the end of the data.
			s.progress.Err, err = fmt.Errorf("row %d: %w", s.rows+1, err), errors.New("the client has given up")
		}
		<-s.turn
	}()
	if len(s.unread) == 0 {
		if err := s.fill(len(p)); err != nil {
			return 0, err
		}
	}
	if len(s.unread) == 0 {
		s.progress.Ended = true
		return 0, io.EOF
	}
	n = copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

// fill encodes rows until there are size bytes or the source has no more.
func (s *Stream) fill(size int) error {
	s.buffer = s.buffer[:0]
	if !s.progress.Begun {
		s.progress.Begun, s.buffer = true, append(make([]byte, 0, 1024), header...)
	}
	for !s.drained && len(s.buffer) <= size {
		if s.drained = !s.source.Next(); s.drained {
			break
		}
		if err := s.addRow(); err != nil {
			return err
		}
		s.rows++
	}
	s.unread = s.buffer
	return s.source.Err()
}

func (s *Stream) addRow() error {
	values, err := s.source.Values()
	if err != nil {
		return err
	}
	if len(values) != len(s.fields) {
		return fmt.Errorf("%d values for %d columns", len(values), len(s.fields))
	}
	s.buffer = binary.BigEndian.AppendUint16(s.buffer, uint16(len(values)))
	for i, v := range values {
		s.buffer = binary.BigEndian.AppendUint32(s.buffer, math.MaxUint32) // NULL
		start := len(s.buffer)
		longer, err := s.encode(s.fields[i].DataTypeOID, v)
		if err != nil {
			return fmt.Errorf("column %s: %w", s.fields[i].Name, err)
		}
		if longer != nil {
			s.buffer = longer
			binary.BigEndian.PutUint32(longer[start-4:], uint32(len(longer)-start))
		}
	}
	return nil
}

// encode returns the buffer with a value's binary form, or nil for NULL. A value that has
// only a text form, such as a date in a string, is parsed first.
func (s *Stream) encode(oid uint32, v any) ([]byte, error) {
	out, err := s.types.Encode(oid, pgtype.BinaryFormatCode, v, s.buffer)
	if err == nil {
		return out, nil
	}
	var parsed any
	text, textErr := s.types.Encode(oid, pgtype.TextFormatCode, v, []byte{})
	if textErr != nil || s.types.Scan(oid, pgtype.TextFormatCode, text, &parsed) != nil {
		return nil, err
	}
	return s.types.Encode(oid, pgtype.BinaryFormatCode, parsed, s.buffer)
}
