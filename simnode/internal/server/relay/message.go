package relay

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"math"

	"github.com/jackc/pgx/v5/pgproto3"
)

const bufferBytes = 16 << 10

// message is one message of either side.
type message struct {
	kind byte
	// raw has the header. It is valid until the next message is read.
	raw []byte
	// more is how many bytes follow that raw has no room for.
	more int64
	// about is what relay knows of a message of the client.
	about item
	// watched is set for a Query or a Bind whose transaction the guard must check.
	watched bool
}

// body is the message without its header.
func (m *message) body() []byte { return m.raw[min(5, len(m.raw)):] }

// source reads messages. What is longer than its buffer is never in memory as a whole.
type source struct {
	r *bufio.Reader
	// wait is called before the source waits for the other side.
	wait func() error
}

func newSource(r io.Reader, wait func() error) *source {
	return &source{r: bufio.NewReaderSize(r, bufferBytes), wait: wait}
}

// next returns the next message. The length of a broken one is unlimited: everything
// that follows belongs to it, and the receiver says what is wrong.
func (s *source) next() (message, error) {
	head, err := s.peek(5)
	if err != nil {
		return message{}, err
	}
	kind, size := head[0], int64(int32(binary.BigEndian.Uint32(head[1:])))+1
	whole := int(min(size, bufferBytes))
	if size < 5 {
		size, whole = math.MaxInt64, 5
	}
	raw, err := s.peek(whole)
	if err != nil && len(raw) < 5 {
		return message{}, err
	}
	_, _ = s.r.Discard(len(raw)) // it is there
	return message{kind: kind, raw: raw, more: size - int64(len(raw))}, nil
}

func (s *source) peek(n int) ([]byte, error) {
	if s.r.Buffered() < n {
		if err := s.wait(); err != nil {
			return nil, err
		}
	}
	return s.r.Peek(n)
}

// complete reads the rest of a message into it.
func (s *source) complete(m *message) error {
	if m.more == 0 {
		return nil
	}
	whole := bytes.NewBuffer(bytes.Clone(m.raw))
	_, err := io.CopyN(whole, s.r, m.more)
	m.raw, m.more = whole.Bytes(), 0
	return err
}

// pass writes a message to the other side.
func (s *source) pass(m *message, to *bufio.Writer) error {
	if _, err := to.Write(m.raw); err != nil || m.more == 0 {
		return err
	}
	_, err := io.CopyN(to, s.r, m.more)
	return err
}

// encode gives messages of relay's own their form on the wire.
func encode(messages ...pgproto3.Message) (buf []byte) {
	for _, m := range messages {
		buf, _ = m.Encode(buf) // it fails only for more than 1 GiB
	}
	return buf
}

// text cuts a zero-terminated string off.
func text(b []byte) (s string, rest []byte) {
	before, after, _ := bytes.Cut(b, []byte{0})
	return string(before), after
}
