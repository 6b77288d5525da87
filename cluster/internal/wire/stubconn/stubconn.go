package stubconn

import (
	"bytes"
	"context"
	"net"
	"os"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
)

// Closed returns a closed connection. It returns nil if pgx rejects the PG… environment variables.
func Closed() *pgx.Conn {
	conn, err := connect(newSocket())
	if err != nil {
		return nil
	}
	_ = conn.Close(context.Background()) // the socket can't fail
	return conn
}

// FailingTx returns a transaction in which every statement fails with a *pgconn.PgError that
// has the code and the message. It needn't be ended.
func FailingTx(code, message string) (pgx.Tx, error) {
	s := newSocket()
	conn, err := connect(s)
	if err != nil {
		return nil, err
	}
	ready := &pgproto3.ReadyForQuery{TxStatus: 'T'}
	s.response = encode(&pgproto3.CommandComplete{CommandTag: []byte("BEGIN")}, ready)
	tx, err := conn.Begin(context.Background())
	s.response = encode(&pgproto3.ErrorResponse{Severity: "ERROR", Code: code, Message: message}, ready)
	return tx, err
}

// connect logs in over s. The connection sends each statement in one write.
func connect(s *socket) (*pgx.Conn, error) {
	config, err := pgx.ParseConfig("host=localhost port=5432 sslmode=disable sslnegotiation=postgres sslrootcert='' " +
		"channel_binding=disable require_auth=none target_session_attrs=any connect_timeout=0 default_query_exec_mode=exec")
	if err != nil {
		return nil, err
	}
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) { return s, nil }
	return pgx.ConnectConfig(context.Background(), config)
}

func encode(messages ...pgproto3.BackendMessage) (buf []byte) {
	for _, m := range messages {
		buf, _ = m.Encode(buf) // fails only for a message of a gigabyte
	}
	return buf
}

// socket is a net.Conn that answers each write with the same response.
type socket struct {
	net.Conn // supplies addresses and deadlines, and carries no data
	response []byte

	mu     sync.Mutex // mu is needed because pgconn reads in the background while a write is slow.
	unread bytes.Buffer
}

// newSocket returns a socket whose response accepts a login.
func newSocket() *socket {
	unused, _ := net.Pipe()
	return &socket{Conn: unused, response: encode(&pgproto3.AuthenticationOk{}, &pgproto3.ReadyForQuery{TxStatus: 'I'})}
}

// Write discards b and queues the response.
func (s *socket) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unread.Write(s.response)
	return len(b), nil
}

// Read returns the queued responses. Without one it times out at once.
func (s *socket) Read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unread.Len() == 0 {
		return 0, os.ErrDeadlineExceeded
	}
	return s.unread.Read(b)
}
