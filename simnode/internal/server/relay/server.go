package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/internal/connecterr"
	"github.com/anywriter/anywriter/internal/simsupport/scratchdb"
)

// Server is the PostgreSQL server behind the nodes. It is safe for concurrent use.
type Server struct {
	config   *pgconn.Config
	places   []place
	observer observer
	// scope is what the clients may use. Open sets it.
	scope *scratchdb.Scope
	// ownsScope is set if Close must close scope.
	ownsScope bool
}

// place is a host with or without TLS, in the order in which they are tried.
type place struct {
	host string
	port uint16
	tls  *tls.Config
}

// NewServer reads a data source name by scratchdb.ParseDSN. It doesn't connect.
func NewServer(dsn string) (*Server, error) {
	config, err := scratchdb.ParseDSN(dsn)
	if err != nil {
		return nil, err
	}
	s := &Server{config: config, places: []place{{config.Host, config.Port, config.TLSConfig}}}
	s.observer = observer{turn: make(chan struct{}, 1), dumps: map[string]*dumped{}}
	for _, f := range config.Fallbacks {
		s.places = append(s.places, place{f.Host, f.Port, f.TLSConfig})
	}
	return s, nil
}

// User, Password and Database are those of the data source name.
func (s *Server) User() string { return s.config.User }

// Password returns the password, or "".
func (s *Server) Password() string { return s.config.Password }

// Database returns the name of the database.
func (s *Server) Database() string {
	if s.config.Database == "" {
		return s.config.User
	}
	return s.config.Database
}

// Open logs in once with the data source name's own credentials. It must precede all other use. scope
// stays the caller's, and must contain the database that the login reaches. If scope is nil, the clients
// get one that is made for that database.
func (s *Server) Open(ctx context.Context, scope *scratchdb.Scope) error {
	conn, err := pgconn.ConnectConfig(ctx, s.config)
	if err != nil {
		return connecterr.CauseFirst(err)
	}
	defer func() { _ = conn.Close(ctx) }() // it has only read
	database, err := queryValue(ctx, conn, selectDatabase)
	if err != nil {
		return err
	}
	if s.scope, s.ownsScope = scope, scope == nil; s.ownsScope {
		s.scope = scratchdb.Borrow(s.config, database)
	}
	if err := s.scope.CheckReached(ctx, database); err != nil {
		return fmt.Errorf("a login to %q reaches another database: %w", s.Database(), err)
	}
	if !s.ownsScope {
		return nil
	}
	// The user's database has the functions of earlier runs.
	return s.scope.LearnRoutines(func(sql string) (string, error) { return queryValue(ctx, conn, sql) })
}

func queryValue(ctx context.Context, conn *pgconn.PgConn, sql string) (string, error) {
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return "", err
	}
	if len(results) != 1 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) != 1 {
		return "", errors.New("the server doesn't answer a query with one value")
	}
	return string(results[0].Rows[0][0]), nil
}

// Close ends the cluster's own session, and drops what the clients have created unless the Scope is the
// caller's. It does nothing if s is nil.
func (s *Server) Close() error {
	if s == nil {
		return nil
	}
	if s.observer.close(); !s.ownsScope {
		return nil
	}
	return s.scope.Close(context.Background())
}

// dial connects to the first place that answers.
func (s *Server) dial(ctx context.Context) (net.Conn, error) {
	var errs []error
	for _, p := range s.places {
		conn, err := s.dialPlace(ctx, p)
		if err == nil {
			return conn, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

func (s *Server) dialPlace(ctx context.Context, p place) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, s.config.ConnectTimeout)
	defer cancel()
	network, address := pgconn.NetworkAddress(p.host, p.port)
	conn, err := s.config.DialFunc(ctx, network, address)
	if err != nil || p.tls == nil {
		return conn, err
	}
	encrypted, err := encrypt(ctx, conn, p.tls)
	if err != nil {
		_ = conn.Close() // the first error counts
		return nil, fmt.Errorf("TLS with %s: %w", address, err)
	}
	return encrypted, nil
}

func encrypt(ctx context.Context, conn net.Conn, config *tls.Config) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	defer stop()
	if _, err := conn.Write(encode(&pgproto3.SSLRequest{})); err != nil {
		return nil, err
	}
	var answer [1]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return nil, err
	}
	if answer[0] != 'S' {
		return nil, errors.New("the server doesn't speak it")
	}
	encrypted := tls.Client(conn, config)
	return encrypted, encrypted.HandshakeContext(ctx)
}

// cancel asks the server to cancel what a session runs, and returns when the server has
// taken the request, or after a second.
func (s *Server) cancel(pid uint32, secret []byte) {
	ctx, end := context.WithTimeout(context.Background(), time.Second)
	defer end()
	conn, err := s.dial(ctx)
	if err != nil {
		return // a cancel request has no answer, so the client learns nothing either way
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	if _, err := conn.Write(encode(&pgproto3.CancelRequest{ProcessID: pid, SecretKey: secret})); err == nil {
		_, _ = io.Copy(io.Discard, conn) // the server closes it when it has sent the signal
	}
}
