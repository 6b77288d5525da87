package mesh

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/connecterr"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// ApplicationName names the commands' sessions, unless the data source name has an application_name.
const ApplicationName = "anywriter mesh"

// shortestQueryTimeout keeps a short --timeout, which is meant for the waits, from failing queries on a busy server.
const shortestQueryTimeout = 15 * time.Second

// Address is one host of the data source name.
type Address struct {
	// Name is host:port. It holds no secret.
	Name string
	Conn *pgx.ConnConfig
}

// InDatabase returns the address of another database on the same server.
func (a Address) InDatabase(name string) Address {
	a.Conn = a.Conn.Copy()
	a.Conn.Database = name
	return a
}

// Server is a session on one server. It isn't safe for concurrent use. Its errors name the server.
type Server struct {
	Address
	// Report is the result of the last call of Refresh.
	Report meshrecord.Report
	// Links is the result of the last call of Mesh.ReadLinks.
	Links Links

	conn    *pgx.Conn
	timeout time.Duration
}

// UnreachableError is the error of a server that gives the command no session.
type UnreachableError struct {
	Name string
	Err  error
}

// Error names the server and the cause.
func (e *UnreachableError) Error() string {
	return fmt.Sprintf("the command needs a session on all servers, and has none on %s: %v", e.Name, e.Err)
}

// Unwrap returns the error of the login.
func (e *UnreachableError) Unwrap() error { return e.Err }

// sessionSQL makes the text of a value the same on all servers, whatever their defaults are, and lifts the limits
// that are meant for programs. With row_security off, a query fails where a policy would hide rows.
const sessionSQL = `select pg_catalog.set_config(name, value, false) from (values ('search_path', 'pg_catalog, pg_temp'),
	('TimeZone', 'UTC'), ('DateStyle', 'ISO, MDY'), ('IntervalStyle', 'postgres'), ('extra_float_digits', '3'), ('bytea_output', 'hex'),
	('lc_monetary', 'C'), ('client_encoding', 'UTF8'), ('standard_conforming_strings', 'on'), ('quote_all_identifiers', 'off'), ('row_security', 'off'),
	('default_transaction_isolation', 'read committed'), ('synchronous_commit', 'local'), ('lock_timeout', $1), ('statement_timeout', '0'),
	('transaction_timeout', '0'), ('idle_session_timeout', '0'), ('idle_in_transaction_session_timeout', '0')) v (name, value)
	where pg_catalog.current_setting(name, true) is not null`

// Connect opens a session. timeout limits the login and each later query. The caller must close the server.
func Connect(ctx context.Context, a Address, timeout time.Duration) (*Server, error) {
	s := &Server{Address: a, timeout: max(timeout, shortestQueryTimeout)}
	return s, s.Reconnect(ctx)
}

// Reconnect opens a new session if the server's has ended, as after a canceled query.
func (s *Server) Reconnect(ctx context.Context) error {
	if s.conn != nil && !s.conn.IsClosed() {
		return nil
	}
	config := s.Conn.Copy()
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	if config.RuntimeParams["application_name"] == "" {
		config.RuntimeParams["application_name"] = ApplicationName
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return &UnreachableError{s.Name, connecterr.CauseFirst(err)}
	}
	s.conn = conn
	pid, err := Value[uint32](ctx, s, "select pg_catalog.pg_backend_pid()")
	if err == nil && pid != conn.PgConn().PID() { // the pooler would pass the settings and locks on to other clients
		err = fmt.Errorf("%s is a pooler, but the command needs sessions of its own; list the servers' own addresses", s.Name)
	}
	if err == nil {
		err = s.Exec(ctx, sessionSQL, fmt.Sprint(min(s.timeout, time.Hour).Milliseconds()/2))
	}
	if err != nil {
		s.Close()
	}
	return err
}

// Close ends the session, and with it its transaction and its locks.
func (s *Server) Close() {
	if s.conn == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // the server may be silent
	defer cancel()
	_ = s.conn.Close(ctx) // the socket is closed in any case
}

// PgConn returns the session's connection, for work without the time limit of a query.
func (s *Server) PgConn() *pgconn.PgConn { return s.conn.PgConn() }

// String returns the server's name.
func (s *Server) String() string { return s.Name }

// named adds the server's name to an error, which may be nil.
func (s *Server) named(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", s.Name, err)
}

// Exec runs a statement, or several that have no arguments.
func (s *Server) Exec(ctx context.Context, sql string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	_, err := s.conn.Exec(ctx, sql, args...)
	return s.named(err)
}

// Value returns the result of a query for one value. It decodes JSON into any type.
func Value[T any](ctx context.Context, s *Server, sql string, args ...any) (value T, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	err = s.conn.QueryRow(ctx, sql, args...).Scan(&value)
	return value, s.named(err)
}

// Scan returns the rows of a query as structs. The query has no time limit, because it may read a whole table.
func Scan[T any](ctx context.Context, s *Server, sql string, args ...any) ([]T, error) {
	rows, _ := s.conn.Query(ctx, sql, args...) // rows has the error
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[T])
	return all, s.named(err)
}

// Query runs a query for one value. It has the signature that package sequence needs, which anywriter doctor uses too.
func (s *Server) Query(ctx context.Context, sql string, value any) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return s.named(s.conn.QueryRow(ctx, sql).Scan(value))
}

// Change runs statements in a transaction that may write on a read-only server, and whose DDL Spock doesn't copy.
// An interrupt doesn't cut it short, so that the caller knows what it must undo.
func (s *Server) Change(ctx context.Context, statements string) error {
	// pglogical's drop_subscription spends 30 s on a provider that is silent.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.timeout+time.Minute)
	defer cancel()
	_, err := s.conn.Exec(ctx, "begin read write; set local spock.enable_ddl_replication = off; "+statements+"; commit")
	return s.named(errors.Join(err, s.endTransaction(ctx)))
}

// endTransaction rolls back the transaction that an error has left open.
func (s *Server) endTransaction(ctx context.Context) error {
	if s.conn.IsClosed() || s.conn.PgConn().TxStatus() == 'I' {
		return nil
	}
	_, err := s.conn.Exec(ctx, "rollback")
	return err
}

// Refresh reads the server's record and replication state into Report.
func (s *Server) Refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	report, err := meshrecord.Read(ctx, s.conn.PgConn())
	if err == nil {
		s.Report = report
	}
	return s.named(err)
}

// OpenTransactions returns meshrecord.Report.Transactions.
func (s *Server) OpenTransactions(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	request := meshrecord.Request{Transactions: true}
	result := s.conn.PgConn().ExecParams(ctx, request.SQL(), nil, nil, nil, nil).Read()
	if result.Err != nil || len(result.Rows) == 0 {
		return nil, s.named(errors.Join(result.Err, pgx.ErrNoRows))
	}
	report, err := request.Parse(result.Rows[0])
	return report.Transactions, s.named(err)
}

// UpdateRecord changes the server's record by compare-and-swap. It calls change again, with a new Report, if
// an instance of a program has changed the record in between. An interrupt doesn't cut it short.
func (s *Server) UpdateRecord(ctx context.Context, change func(r *meshrecord.Record) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.timeout)
	defer cancel()
	for {
		if err := s.Refresh(ctx); err != nil {
			return err
		}
		next := s.Report.Record
		if next.IsLater() {
			return fmt.Errorf("%s has %s; upgrade the command", s.Name, s.Report.Describe())
		}
		if err := change(&next); err != nil || next == s.Report.Record {
			return err
		}
		next.Version, next.Serial = meshrecord.Version, next.Serial+1
		next.Links, next.FeedsHash = s.Report.Links, s.Report.FeedsHash
		swap := meshrecord.Swap{System: s.Report.System, Old: s.Report.Stored, Next: next}
		results, err := s.conn.PgConn().Exec(ctx, swap.SQL()).ReadAll()
		if err != nil {
			return s.named(errors.Join(err, s.endTransaction(ctx)))
		}
		for _, result := range results {
			if result.CommandTag.RowsAffected() > 0 {
				s.Report.Record = next
				return nil
			}
		}
	}
}
