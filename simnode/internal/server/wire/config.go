package wire

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/notify"
	"github.com/anywriter/anywriter/simnode/internal/server/adminsql"
	"github.com/anywriter/anywriter/simnode/internal/server/auth"
	"github.com/anywriter/anywriter/simnode/internal/server/relay"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Session is what a connection drives; *session.Session implements it. All calls
// come from one goroutine. Errors that are not *sqlerr.Error are reported as
// XX000; an error of severity FATAL ends the connection. After any error of
// Parse, Bind, Describe or Execute the connection calls nothing but Sync.
type Session interface {
	// Query carries out a simple query string and everything that its end means
	// for the transaction.
	Query(ctx context.Context, sql string, out session.Output) error
	Parse(ctx context.Context, name, sql string, params []types.OID) error
	// Describe gives the parameter types of a prepared statement, and its columns
	// (nil if it returns no rows). Parameter types that come with an error (never
	// nil without one) are told before it.
	Describe(ctx context.Context, statement string) ([]types.OID, []session.Column, error)
	// ParamTypes gives the types that Bind's parameters must be decoded to.
	ParamTypes(ctx context.Context, statement string) ([]types.OID, error)
	Bind(ctx context.Context, portal, statement string, params []types.Datum, formats []session.Format) error
	// DescribePortal gives a portal's columns (nil if none) and their formats.
	DescribePortal(ctx context.Context, portal string) ([]session.Column, []session.Format, error)
	// Execute runs a portal; maxRows 0 means all.
	Execute(ctx context.Context, portal string, maxRows int, out session.Output) error
	CloseStatement(name string)
	ClosePortal(name string)
	// Flush waits until everything answered so far may leave for the client.
	Flush(ctx context.Context) error
	// Sync ends an implicit transaction.
	Sync(ctx context.Context) error
	// Fail tells the session that a message was refused by the connection itself
	// (a parameter that cannot be decoded): the transaction fails.
	Fail()

	// BeginCall and EndCall enclose each message that may be a statement, while the seam has a set.
	BeginCall(*seam.Call)
	EndCall()

	// Status is the byte of ReadyForQuery: I, T or E.
	Status() byte
	// StatusAtFlush is Status, but T also in an implicit transaction.
	StatusAtFlush() byte
	// Style is how parameters in text are read, and results written.
	Style() session.Style
	// Changed gives the reported settings that changed since the last call.
	Changed() []session.Parameter
	// IdleTimeout says how long the connection may now wait for a message, and
	// the error that ends it then; 0 means for ever.
	IdleTimeout() (time.Duration, *sqlerr.Error)
	// Listening reports whether notifications may come while the client is silent;
	// Notifications gives those that may be sent now.
	Listening() bool
	Notifications(ctx context.Context) ([]notify.Notification, error)
	// Close rolls back and gives everything back.
	Close()
}

// Open builds the session of an authenticated connection. ctx lives as long as
// the connection.
type Open func(ctx context.Context, start session.Startup) (Session, error)

// Config says how a node serves its clients. Auth and Open must be set.
type Config struct {
	Auth *auth.Store
	Open Open
	// ServerVersion is the major version of PostgreSQL that the server reports.
	ServerVersion int
	// Gateway, if not nil, takes the place of Auth.
	Gateway *Gateway
	// Relay, if not nil, leaves each admitted client to another server, which also
	// authenticates it. It returns when the session has ended. A *relay.CutError asks for
	// a cut of the client's connection; a *sqlerr.Error is for the client.
	Relay func(context.Context, relay.Client) error
	// Seam, if not nil, is told of each session and statement, as one of the node with this number.
	Seam *seam.Hub
	Node int
	// AdminSQL, if not nil, answers the statements that name the schema simnode.
	AdminSQL *adminsql.Handler
	// Cancel finds the connection that a cancel request speaks of. Nil means a
	// registry of this server's own.
	Cancel *CancelRegistry
	// MaxConnections is how many clients may be connected; more are refused with
	// 53300. 0 means 100, which is PostgreSQL's default.
	MaxConnections int
	// MaxMessageBytes bounds one message of a client; a longer one fails with 54000.
	// 0 means 256 MiB: room for the arguments of a transaction of 100 MB in hexadecimal.
	MaxMessageBytes int
	// HandshakeTimeout is how long a client may take until it is authenticated.
	// 0 means 60 s, PostgreSQL's authentication_timeout.
	HandshakeTimeout time.Duration
	// Panicked, if not nil, is told of every panic that a command ended in, from
	// the connection's goroutine. The client gets XX000 and lives on.
	Panicked func(client ConnInfo, text string, stack []byte)
}

const (
	defaultMaxConnections   = 100
	defaultMaxMessageBytes  = 256 << 20
	defaultHandshakeTimeout = time.Minute
	// maxStartupBytes is PostgreSQL's MAX_STARTUP_PACKET_LENGTH.
	maxStartupBytes = 10_000
	// maxSmallBytes bounds messages that carry only a name, as PostgreSQL does.
	maxSmallBytes = 10_000
	// maxAuthBytes bounds a SASL message, as PG_MAX_AUTH_TOKEN_LENGTH does.
	maxAuthBytes = 65_535
)

func (c Config) withDefaults() Config {
	if c.Cancel == nil {
		c.Cancel = NewCancelRegistry()
	}
	if c.MaxConnections == 0 {
		c.MaxConnections = defaultMaxConnections
	}
	if c.MaxMessageBytes == 0 {
		c.MaxMessageBytes = defaultMaxMessageBytes
	}
	if c.HandshakeTimeout == 0 {
		c.HandshakeTimeout = defaultHandshakeTimeout
	}
	return c
}

func (c Config) validate() error {
	switch {
	case c.Auth == nil:
		return errors.New("wire: Config.Auth is not set")
	case c.Open == nil:
		return errors.New("wire: Config.Open is not set")
	case c.MaxConnections < 0:
		return fmt.Errorf("wire: MaxConnections must be positive, or 0 for %d, got %d", defaultMaxConnections, c.MaxConnections)
	case c.MaxMessageBytes < maxStartupBytes:
		return fmt.Errorf("wire: MaxMessageBytes must be at least %d, or 0 for %d, got %d", maxStartupBytes, defaultMaxMessageBytes, c.MaxMessageBytes)
	case c.HandshakeTimeout < 0:
		return fmt.Errorf("wire: HandshakeTimeout must be positive, or 0 for %v, got %v", defaultHandshakeTimeout, c.HandshakeTimeout)
	}
	return nil
}
