package bundle

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

func encode(t testing.TB, messages ...pgproto3.Message) (buf []byte) {
	for _, m := range messages {
		var err error
		buf, err = m.Encode(buf)
		require.NoError(t, err)
	}
	return buf
}

func TestConstantMessages(t *testing.T) {
	require.Equal(t, placeholderQuery, string(encode(t, &pgproto3.Query{String: placeholder})))
	require.Equal(t, emptyRowDescription, string(encode(t, &pgproto3.RowDescription{})))
}

// chunks is a reader that returns at most size bytes at a time.
type chunks struct {
	io.Reader
	size int
}

func (c chunks) Read(p []byte) (int, error) { return c.Reader.Read(p[:min(len(p), c.size)]) }

// Only a bundle's rows without a description get one, wherever the reads end.
func TestStreamInsertsDescriptions(t *testing.T) {
	var (
		bound        = &pgproto3.BindComplete{}
		row          = &pgproto3.DataRow{Values: [][]byte{[]byte("2DTZ")}}
		done         = &pgproto3.CommandComplete{CommandTag: []byte("DELETE 2")}
		ready        = &pgproto3.ReadyForQuery{TxStatus: 'T'}
		notice       = &pgproto3.NoticeResponse{Message: "D"}
		own          = &pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("v")}}}
		inserted     = &pgproto3.RowDescription{}
		notification = encode(t, &pgproto3.NotificationResponse{Channel: "DDDD"})
	)
	sent := append(bytes.Clone(notification), encode(t,
		bound, row, row, done, bound, own, row, done, bound, done, bound, notice, row, done, ready, bound, row, done, ready)...)
	want := append(bytes.Clone(notification), encode(t,
		bound, inserted, row, row, done, bound, own, row, done, bound, done, bound, notice, inserted, row, done, ready, bound, row, done, ready)...)
	for serverChunk := 1; serverChunk <= len(sent); serverChunk++ {
		for _, clientChunk := range []int{1, 2, 3, 5, 8, 21, 1000} {
			s := &stream{r: iotest.DataErrReader(chunks{bytes.NewReader(sent), serverChunk})}
			early := make([]byte, serverChunk%len(notification)) // read before the bundle begins
			_, err := io.ReadFull(s, early)
			require.NoError(t, err)
			s.scanner.state = needsDescription
			rest, err := io.ReadAll(chunks{s, clientChunk})
			require.NoError(t, err)
			require.Equal(t, want, append(early, rest...), "chunks of %d and %d bytes", serverChunk, clientChunk)
		}
	}
}

func TestStreamReportsErrorAfterHeldBytes(t *testing.T) {
	broken, row := errors.New("broken"), encode(t, &pgproto3.DataRow{})
	s := &stream{r: iotest.DataErrReader(io.MultiReader(bytes.NewReader(row), iotest.ErrReader(broken)))}
	s.scanner.state = needsDescription
	got, err := io.ReadAll(s)
	require.Equal(t, broken, err)
	require.Equal(t, emptyRowDescription+string(row), string(got))
}

// Whatever a server sends, the stream only inserts descriptions.
func FuzzStream(f *testing.F) {
	f.Add([]byte("D\x00\x00\x00\x002\x00\x00\x00\x04D\xff\xff\xff\xffD"), uint8(3))
	f.Fuzz(func(t *testing.T, sent []byte, size uint8) {
		read := func(state scanState, size int) string {
			got, err := io.ReadAll(&stream{r: chunks{bytes.NewReader(sent), size}, scanner: scanner{state: state}})
			require.NoError(t, err)
			return string(got)
		}
		require.Equal(t, string(sent), read(outsideBundle, int(size)+1))
		got := read(needsDescription, int(size)+1)
		require.Equal(t, read(needsDescription, math.MaxInt), got)
		if !strings.Contains(string(sent), "T") {
			require.Equal(t, string(sent), strings.ReplaceAll(got, emptyRowDescription, ""))
		}
	})
}

// cannedConn is a net.Conn that answers every write with the same response.
type cannedConn struct {
	net.Conn
	response []byte
	unread   bytes.Reader
	written  []byte // written is the last write.
}

func (c *cannedConn) Write(p []byte) (int, error) {
	c.written = append(c.written[:0], p...)
	c.unread.Reset(c.response)
	return len(p), nil
}

func (c *cannedConn) Read(p []byte) (int, error) { return c.unread.Read(p) }

func connectCanned(t *testing.T, config *pgconn.Config) (*pgconn.PgConn, *cannedConn) {
	pipe, _ := net.Pipe()
	canned := &cannedConn{Conn: pipe, response: encode(t, &pgproto3.AuthenticationOk{}, &pgproto3.ReadyForQuery{TxStatus: 'I'})}
	config = config.Copy()
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) { return canned, nil }
	conn, err := pgconn.ConnectConfig(t.Context(), config)
	require.NoError(t, err)
	canned.response = encode(t, &pgproto3.ReadyForQuery{TxStatus: 'I'})
	return conn, canned
}

func cannedBundle(t *testing.T) (*Bundle, *cannedConn) {
	config, err := pgconn.ParseConfig("host=127.0.0.1 sslmode=disable")
	require.NoError(t, err)
	b := New(config)
	conn, canned := connectCanned(t, config)
	b.Attach(conn)
	return b, canned
}

var twoColumns = &pgconn.StatementDescription{Name: "s", Fields: []pgconn.FieldDescription{{Name: "first"}, {Name: "second"}}}

func TestSendsWhatABatchSends(t *testing.T) {
	b, canned := cannedBundle(t)
	values, oids, binary := [][]byte{nil, {}, {1}}, []uint32{1, 2, 3}, []int16{1}
	noColumns := &pgconn.StatementDescription{Name: "n"}
	var batch pgconn.Batch
	batch.ExecParams("select", values, oids, binary, nil)
	batch.ExecStatement(twoColumns, values, nil, binary)
	batch.ExecStatement(noColumns, nil, nil, nil)
	require.NoError(t, b.conn.ExecBatch(t.Context(), &batch).Close())
	want := bytes.Clone(canned.written)

	b.Start("")
	b.Params("select", values, oids, binary, nil)
	b.Statement(twoColumns, values, nil, binary)
	b.Statement(noColumns, nil, nil, nil)
	require.NoError(t, b.Send(t.Context()))
	require.NoError(t, b.End())
	require.Equal(t, want, canned.written)
}

func TestFieldsHaveRequestedFormats(t *testing.T) {
	b, canned := cannedBundle(t)
	canned.response = encode(t, &pgproto3.BindComplete{}, &pgproto3.CommandComplete{}, &pgproto3.ReadyForQuery{TxStatus: 'I'})
	for want, formats := range map[[2]int16][]int16{{0, 0}: nil, {1, 1}: {1}, {1, 0}: {1, 0}} {
		b.Start("")
		b.Statement(twoColumns, nil, nil, formats)
		require.NoError(t, b.Send(t.Context()))
		_, err := b.Next()
		require.NoError(t, err)
		require.Equal(t, []pgconn.FieldDescription{{Name: "first", Format: want[0]}, {Name: "second", Format: want[1]}}, b.Fields())
		require.NoError(t, b.End())
	}
}

// The tags are empty here: pgconn allocates a string for any other.
func TestBundleAllocatesNothing(t *testing.T) {
	const statements = 20
	b, canned := cannedBundle(t)
	canned.response = encode(t, &pgproto3.ParseComplete{}, &pgproto3.BindComplete{}, &pgproto3.CommandComplete{})
	result := encode(t, &pgproto3.BindComplete{}, &pgproto3.DataRow{Values: [][]byte{{1}, {2}}}, &pgproto3.CommandComplete{})
	canned.response = append(canned.response, bytes.Repeat(result, statements)...)
	canned.response = append(canned.response, encode(t, &pgproto3.ReadyForQuery{TxStatus: 'T'})...)
	values := [][]byte{make([]byte, 100)}
	var err error
	allocations := testing.AllocsPerRun(100, func() {
		b.Start("begin")
		for range statements {
			b.Statement(twoColumns, values, nil, nil)
		}
		err = errors.Join(err, b.Send(context.Background()))
		for range 1 + statements {
			_, tagErr := b.Tag()
			err = errors.Join(err, tagErr)
		}
		err = errors.Join(err, b.End())
	})
	require.NoError(t, err)
	require.Zero(t, allocations)
}

// The placeholder stands for a bundle only during Send, and only on the bundle's connection.
func TestOtherPlaceholdersPassThrough(t *testing.T) {
	b, canned := cannedBundle(t)
	b.Start("commit")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, b.Send(ended), context.Canceled)
	require.NoError(t, b.conn.Exec(t.Context(), placeholder).Close())
	require.Equal(t, placeholderQuery, string(canned.written))

	config, err := pgconn.ParseConfig("host=127.0.0.1 sslmode=disable")
	require.NoError(t, err)
	b = New(config)
	own, _ := connectCanned(t, config)
	b.Attach(own)
	other, canned := connectCanned(t, config)
	b.sending = true
	require.NoError(t, other.Exec(t.Context(), placeholder).Close())
	require.Equal(t, placeholderQuery, string(canned.written))
}

func TestUnencodableBundleIsNotSent(t *testing.T) {
	b, canned := cannedBundle(t)
	canned.written = nil
	b.Start("begin")
	b.Statement(twoColumns, make([][]byte, math.MaxUint16+1), nil, nil)
	b.Command("commit")
	require.ErrorContains(t, b.Send(t.Context()), "too many parameters")
	require.Empty(t, canned.written)
	b.Start("begin")
	require.NoError(t, b.Send(t.Context()))
	require.NoError(t, b.End())
}

func TestLargeBuffersAreFreed(t *testing.T) {
	b, _ := cannedBundle(t)
	b.Start("")
	for range 2 * maxKeptCommands {
		b.Statement(twoColumns, [][]byte{make([]byte, 1000)}, nil, nil)
	}
	require.NoError(t, b.Send(t.Context()))
	require.NoError(t, b.End())
	require.Zero(t, cap(b.messages))
	require.Zero(t, cap(b.commands))
}
