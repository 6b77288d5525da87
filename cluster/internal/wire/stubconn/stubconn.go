package stubconn

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
)

// settings override the PG… environment variables that could fail a login.
const settings = "host=localhost port=5432 user=stub password=stub sslmode=disable sslnegotiation=postgres sslrootcert='' " +
	"sslcertmode=disable channel_binding=disable require_auth=none target_session_attrs=any connect_timeout=0 " +
	"min_protocol_version=3.0 max_protocol_version=3.0 default_query_exec_mode=exec"

// Closed returns a closed connection. It returns nil if PGSERVICE names a service that can't be read.
func Closed() *pgx.Conn {
	conn, err := new(server).connect(nil)
	if err != nil {
		return nil
	}
	_ = conn.Close(context.Background()) // nothing is written
	return conn
}

// server is the other end of a connection. It ignores what pgx sends, and returns the response
// that was set last.
type server struct {
	response bytes.Reader
	// err is the error of a read after the response.
	err error
	// mode, if not zero, is the connection's exec mode.
	mode pgx.QueryExecMode
}

// connect logs in. tracer may be nil.
func (s *server) connect(tracer pgx.QueryTracer) (*pgx.Conn, error) {
	config, err := pgx.ParseConfig(settings)
	if err != nil {
		return nil, err
	}
	config.Tracer, config.DefaultQueryExecMode = tracer, cmp.Or(s.mode, config.DefaultQueryExecMode)
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		unused, _ := net.Pipe()
		return unused, unused.Close()
	}
	// pgconn may read its net.Conn in the background, so the responses bypass that.
	config.BuildFrontend = func(io.Reader, io.Writer) *pgproto3.Frontend { return pgproto3.NewFrontend(s, io.Discard) }
	s.respond(&pgproto3.AuthenticationOk{}, &pgproto3.ReadyForQuery{TxStatus: 'I'})
	return pgx.ConnectConfig(context.Background(), config)
}

// respond sets the response.
func (s *server) respond(messages ...pgproto3.BackendMessage) { s.set(encode(nil, messages...), nil) }

func (s *server) set(response []byte, err error) {
	s.response.Reset(response)
	s.err = err
}

// Read returns the response, and then s.err.
func (s *server) Read(p []byte) (int, error) {
	if s.response.Len() == 0 {
		return 0, cmp.Or(s.err, io.EOF)
	}
	return s.response.Read(p)
}

func encode(buf []byte, messages ...pgproto3.BackendMessage) []byte {
	for _, m := range messages {
		buf, _ = m.Encode(buf) // fails only for a message that no server could have sent
	}
	return buf
}
