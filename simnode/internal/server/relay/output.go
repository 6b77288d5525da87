package relay

import (
	"bufio"
	"io"
	"math"
	"strings"
)

// output buffers the responses to the client. A cut can drop the last result from the buffer.
type output struct {
	*bufio.Writer
	conn limitedWriter
	// resultStart is the position in the stream from which dropResult drops. It is between two messages.
	resultStart int64
	// lastKind is the kind of the last message that endMessage has seen.
	lastKind byte
}

func newOutput(conn io.Writer) *output {
	o := &output{conn: limitedWriter{w: conn, limit: math.MaxInt64}}
	o.Writer = bufio.NewWriterSize(&o.conn, bufferBytes)
	return o
}

// position returns the position in the stream of the next byte that is written.
func (o *output) position() int64 { return o.conn.written + int64(o.Buffered()) }

// endMessage records that the buffer ends with a whole message, which began at the position start.
func (o *output) endMessage(kind byte, start int64) {
	describes := kind == 'T' && (o.lastKind == '2' || o.lastKind == 't')
	precedesResult := describes || strings.IndexByte("123tnZ", kind) >= 0
	// If the buffer has overflowed, the client may have a part of this message and needs the rest.
	if precedesResult || o.conn.written > start {
		o.resultStart = o.position()
	}
	o.lastKind = kind
}

// writeMessages buffers whole messages of the relay's own. An error stays with the writer.
func (o *output) writeMessages(messages []byte) {
	_, _ = o.Write(messages)
	o.resultStart = o.position()
}

// dropResult discards the buffered part of the last statement's result, and all later output.
func (o *output) dropResult() { o.conn.limit = o.resultStart }

// limitedWriter discards all bytes beyond a position in the stream.
type limitedWriter struct {
	w              io.Writer
	written, limit int64
}

func (l *limitedWriter) Write(p []byte) (int, error) {
	allowed := min(int64(len(p)), l.limit-l.written)
	if l.written += int64(len(p)); allowed <= 0 {
		return len(p), nil
	}
	if n, err := l.w.Write(p[:allowed]); err != nil {
		return n, err
	}
	return len(p), nil
}
