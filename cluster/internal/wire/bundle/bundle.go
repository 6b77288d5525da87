package bundle

import (
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// errMissingResult means that the server has sent fewer results than there were commands.
var errMissingResult = errors.New("the server's answers don't match what was sent")

// A connection keeps buffers up to these sizes for its next bundle. They hold an ordinary
// transaction or batch, and the 8 KiB that pgproto3 reads at a time.
const (
	maxKeptBytes    = 16 << 10
	maxKeptCommands = 128
)

// Bundle sends commands in one flush and reads their results. A connection has one Bundle,
// which only the connection's user may call. Create it with New.
type Bundle struct {
	conn *pgconn.PgConn
	// frontend is that of conn. The streams of other connections read it too.
	frontend atomic.Pointer[pgproto3.Frontend]

	// first is the last command that was passed to Start, and firstMessages is its encoding.
	first         string
	firstMessages []byte

	messages  []byte
	encodeErr error
	// commands has an entry for each command, and next is the index of the next result.
	commands []command
	next     int
	// sending is set while Send calls pgconn.
	sending bool

	results   *pgconn.MultiResultReader
	serverErr *pgconn.PgError      // serverErr is the server's first error.
	current   *pgconn.ResultReader // current is the last result of Next.
	// fields describes current if its command has known columns. Otherwise it is empty.
	fields []pgconn.FieldDescription
}

// command is what is known of a command's result before it is sent.
type command struct {
	// columns is empty if the server describes the result.
	columns []pgconn.FieldDescription
	formats []int16
}

// New returns the bundle for the connection that config will open, and wraps config.BuildFrontend.
// The caller must call Attach before any other method.
func New(config *pgconn.Config) *Bundle {
	b, build := new(Bundle), config.BuildFrontend
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		s := &stream{r: r, w: w, bundle: b}
		s.frontend = build(s, s)
		return s.frontend
	}
	return b
}

// Attach gives the bundle its connection, whose OnPgError must call Refused.
func (b *Bundle) Attach(conn *pgconn.PgConn) {
	b.conn = conn
	b.frontend.Store(conn.Frontend())
}

// Start begins a new bundle with a command that has neither parameters nor rows. If sql
// is "", the bundle is empty.
func (b *Bundle) Start(sql string) {
	b.messages, b.encodeErr, b.commands, b.next = b.messages[:0], nil, b.commands[:0], 0
	b.results, b.serverErr = nil, nil
	switch {
	case sql == "":
	case sql == b.first:
		b.messages, b.commands = append(b.messages, b.firstMessages...), append(b.commands, command{})
	default:
		b.keep((&pgproto3.Parse{Query: sql}).Encode(b.messages))
		b.keep((&pgproto3.Bind{}).Encode(b.messages))
		b.execute(command{})
		if b.encodeErr == nil {
			b.first, b.firstMessages = sql, append(b.firstMessages[:0], b.messages...)
		}
	}
}

// Command adds a command without parameters.
func (b *Bundle) Command(sql string) { b.Params(sql, nil, nil, nil, nil) }

// Params adds a statement as pgconn's ExecParams sends it.
func (b *Bundle) Params(sql string, values [][]byte, oids []uint32, formats, results []int16) {
	b.keep((&pgproto3.Parse{Query: sql, ParameterOIDs: oids}).Encode(b.messages))
	b.Statement(&pgconn.StatementDescription{}, values, formats, results)
}

// Statement adds a prepared statement as pgconn's ExecStatement sends it. The caller must not
// change results until the bundle has ended.
func (b *Bundle) Statement(desc *pgconn.StatementDescription, values [][]byte, formats, results []int16) {
	bind := pgproto3.Bind{PreparedStatement: desc.Name, ParameterFormatCodes: formats, Parameters: values, ResultFormatCodes: results}
	b.keep(bind.Encode(b.messages))
	if len(desc.Fields) == 0 {
		b.keep((&pgproto3.Describe{ObjectType: 'P'}).Encode(b.messages))
	}
	b.execute(command{columns: desc.Fields, formats: results})
}

// execute ends the messages of a command.
func (b *Bundle) execute(c command) {
	b.keep((&pgproto3.Execute{}).Encode(b.messages))
	b.commands = append(b.commands, c)
}

// keep stores the results of a message's Encode. Passing the message as an interface would allocate.
func (b *Bundle) keep(messages []byte, err error) {
	if b.encodeErr == nil {
		b.messages, b.encodeErr = messages, err
	}
}

// Send sends the bundle. After an error there are no results.
func (b *Bundle) Send(ctx context.Context) error {
	b.keep((&pgproto3.Sync{}).Encode(b.messages))
	if b.encodeErr != nil {
		return b.encodeErr
	}
	busy := b.conn.IsBusy()
	b.sending = true
	b.results = b.conn.Exec(ctx, placeholder) // see stream
	b.sending = false
	if cap(b.messages) > maxKeptBytes {
		b.messages = nil
	}
	if busy || !b.conn.IsBusy() {
		return b.End()
	}
	return nil
}

// Next returns the next command's result, whose columns Fields describes. The caller must close
// it before any other call. An error, which may be that of an earlier command, ends the bundle.
func (b *Bundle) Next() (*pgconn.ResultReader, error) {
	b.fields = b.fields[:0]
	if b.results.NextResult() {
		if b.next < len(b.commands) {
			b.fields = b.commands[b.next].appendFields(b.fields)
		}
		b.next++
		b.current = b.results.ResultReader()
		return b.current, nil
	}
	if err := b.End(); err != nil {
		return nil, err
	}
	return nil, errMissingResult
}

// Fields describes the columns of the result that Next has returned, until the next call of Next.
// That result's own FieldDescriptions is empty for a prepared statement.
func (b *Bundle) Fields() []pgconn.FieldDescription {
	if len(b.fields) > 0 {
		return b.fields
	}
	return b.current.FieldDescriptions()
}

// appendFields appends the known columns, with the formats that Bind has requested: none means
// text, and a single format applies to all columns.
func (c *command) appendFields(fields []pgconn.FieldDescription) []pgconn.FieldDescription {
	for i, column := range c.columns {
		column.Format = pgproto3.TextFormat
		if len(c.formats) > 0 {
			column.Format = c.formats[min(i, len(c.formats)-1)]
		}
		fields = append(fields, column)
	}
	return fields
}

// Tag reads the next command's result to its end, for the command tag.
func (b *Bundle) Tag() (pgconn.CommandTag, error) {
	reader, err := b.Next()
	if err != nil {
		return pgconn.CommandTag{}, err
	}
	tag, err := reader.Close()
	if err != nil {
		_ = b.End() // repeats err
	}
	return tag, err
}

// Value reads the next command's result and returns the first value of its first row,
// or "".
func (b *Bundle) Value() (string, error) {
	reader, err := b.Next()
	if err != nil {
		return "", err
	}
	result := reader.Read()
	switch {
	case result.Err != nil:
		_ = b.End() // End returns the same error
		return "", result.Err
	case len(result.Rows) == 0 || len(result.Rows[0]) == 0:
		return "", nil
	default:
		return string(result.Rows[0][0]), nil
	}
}

// End reads the remaining results and returns the bundle's first error.
// It may be called more than once.
func (b *Bundle) End() error {
	err := b.results.Close()
	clear(b.commands)
	if cap(b.commands) > maxKeptCommands {
		b.commands = nil
	}
	if err != nil && b.serverErr != nil {
		// pgconn reports the last error, so a broken connection would hide the server's error.
		return b.serverErr
	}
	return err
}

// Refused records an error that the server has sent.
func (b *Bundle) Refused(err *pgconn.PgError) {
	if b.serverErr == nil {
		b.serverErr = err
	}
}
