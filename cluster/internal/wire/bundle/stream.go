package bundle

import (
	"encoding/binary"
	"io"
	"math"

	"github.com/jackc/pgx/v5/pgproto3"
)

// pgconn.Batch and pgconn.Pipeline can't be reused, and allocate for every command. PgConn.Exec
// allocates nothing, and reads the results of any number of commands. So to pgconn a bundle is
// one call of Exec, and pgconn still locks the connection, watches the context and handles every
// error. A stream, which Config.BuildFrontend puts below pgconn, makes up for the two differences
// between a bundle and a simple query:
//
//   - It writes the bundle's messages in place of Exec's Query message.
//   - It inserts an empty RowDescription before rows that come without one. Exec's reader needs
//     that message, but a bundle doesn't ask the server for columns that it already knows.

const (
	// placeholder is the text that Send passes to Exec. It isn't SQL, so if it ever reached a
	// server, the bundle would fail without any effect.
	placeholder = "anywriter bundle"
	// placeholderQuery is the Query message of placeholder.
	placeholderQuery = "Q\x00\x00\x00\x15" + placeholder + "\x00"
	// emptyRowDescription is a RowDescription message without columns.
	emptyRowDescription = "T\x00\x00\x00\x06\x00\x00"
)

// stream is the reader and the writer of one pgproto3.Frontend.
type stream struct {
	r        io.Reader
	w        io.Writer
	bundle   *Bundle
	frontend *pgproto3.Frontend
	scanner  scanner

	// These fields are what Read returns, in this order, before it reads from r again.
	inserted string
	held     []byte // held is the unread part of buf, which hasn't been scanned.
	heldErr  error

	buf []byte
}

// Write writes p, or the bundle's messages if p stands for them.
func (s *stream) Write(p []byte) (int, error) {
	// The bundle's state comes last: pgconn writes other messages on other goroutines too, and
	// the application may open other connections with a copy of the configuration.
	if string(p) != placeholderQuery || s.frontend != s.bundle.frontend.Load() || !s.bundle.sending {
		return s.w.Write(p)
	}
	s.scanner.state = needsDescription
	if n, err := s.w.Write(s.bundle.messages); err != nil {
		return min(n, len(p)), err
	}
	return len(p), nil
}

// Read returns the server's messages, and the descriptions that the scanner finds missing.
func (s *stream) Read(p []byte) (n int, err error) {
	switch {
	case s.inserted != "":
		n = copy(p, s.inserted)
		s.inserted = s.inserted[n:]
		return n, nil
	case len(s.held) > 0:
		n = copy(p, s.scan(s.held[:min(len(p), len(s.held))]))
		s.held = s.held[n:]
		return n, nil
	case s.heldErr != nil:
		err, s.heldErr = s.heldErr, nil
		return 0, err
	}
	n, err = s.r.Read(p)
	passed := len(s.scan(p[:n]))
	if passed == n {
		return n, err
	}
	s.buf = append(s.buf[:0], p[passed:n]...)
	s.held, s.heldErr = s.buf, err
	if cap(s.buf) > maxKeptBytes {
		s.buf = nil
	}
	return passed, nil
}

// scan returns p up to the first missing description, which it queues for Read.
func (s *stream) scan(p []byte) []byte {
	n := s.scanner.scan(p)
	if n < len(p) {
		s.inserted = emptyRowDescription
	}
	return p[:n]
}

// scanState says whether a DataRow may come next.
type scanState uint8

const (
	outsideBundle scanState = iota
	needsDescription
	described
)

// scanner follows the boundaries of the server's messages. It sees every byte of a connection,
// because a bundle may begin when a notification has been read only in part.
type scanner struct {
	state scanState
	// header holds the first headerLen bytes of a message: its type and its length.
	header    [5]byte
	headerLen int
	// bodyLeft is the number of bytes before the next header.
	bodyLeft int
}

// scan consumes p and returns its length. It stops early before a DataRow that lacks a
// description, which the caller must then supply.
func (s *scanner) scan(p []byte) (n int) {
	for {
		skipped := min(s.bodyLeft, len(p)-n)
		s.bodyLeft -= skipped
		n += skipped
		if n == len(p) || s.headerLen == 0 && s.begin(p[n]) {
			return n
		}
		if s.headerLen == 0 && len(p)-n >= len(s.header) { // the usual case needs no copy
			s.bodyLeft = bodyLength(p[n:])
			n += len(s.header)
			continue
		}
		copied := copy(s.header[s.headerLen:], p[n:])
		s.headerLen += copied
		n += copied
		if s.headerLen == len(s.header) {
			s.headerLen, s.bodyLeft = 0, bodyLength(s.header[:])
		}
	}
}

// bodyLength returns the number of bytes after a header. The length in the header includes its
// own four bytes. pgproto3 rejects one that is out of range.
func bodyLength(header []byte) int {
	return max(int(min(binary.BigEndian.Uint32(header[1:]), math.MaxInt32))-4, 0)
}

// begin notes the type of the next message, and reports whether a description must precede it.
func (s *scanner) begin(messageType byte) (missing bool) {
	if s.state == outsideBundle {
		return false
	}
	switch messageType {
	case '2': // BindComplete begins a result
		s.state = needsDescription
	case 'T': // RowDescription
		s.state = described
	case 'D': // DataRow
		missing, s.state = s.state == needsDescription, described
	case 'Z': // ReadyForQuery
		s.state = outsideBundle
	}
	return missing
}
