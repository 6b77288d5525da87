package verify

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
)

// cutPoint says when a connection is closed, relative to its next request.
type cutPoint int32

const (
	noCut          cutPoint = iota
	beforeResponse          // the server has responded, and the response is lost
	afterRequest            // the server is working on the request
	beforeRequest           // the request is lost, although the write has succeeded
	cutPoints      = 3
)

// One in 8 commits and one in 50 other statements are cut. That is about 100 commits in a default
// run, and too few in a row to open a node's circuit breaker.
const (
	commitsPerCut    = 8
	statementsPerCut = 50
)

// cutter cuts the connections of one pool. It closes them below TLS, where it can't read the
// protocol, so it is also the pool's tracer: that tells it which request is a commit. It is safe
// for concurrent use.
type cutter struct {
	// autocommitPrefix begins the text of each write that is a transaction by itself.
	autocommitPrefix string

	commits, autocommits, statements atomic.Int64
	// cuts counts the connections that were closed, and commitCuts those that carried a commit.
	cuts, commitCuts atomic.Int64
}

// install makes the connections of a configuration cuttable. It keeps their dialer, and with it the
// user's TCP keys.
func (c *cutter) install(config *pgx.ConnConfig) {
	dial := config.DialFunc
	config.Tracer = c
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &cutConn{Conn: conn, cutter: c}, nil
	}
}

// TraceQueryStart plans a cut for some statements. The first commit of each kind is among them.
func (c *cutter) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	counter, period := &c.statements, int64(statementsPerCut)
	switch {
	case data.SQL == "commit":
		counter, period = &c.commits, commitsPerCut
	case strings.HasPrefix(data.SQL, c.autocommitPrefix):
		counter, period = &c.autocommits, commitsPerCut
	}
	if n := counter.Add(1) - 1; n%period == 0 {
		transportOf(conn).planned.Store(&cut{point: 1 + cutPoint(n/period%cutPoints), commit: counter != &c.statements})
	}
	return ctx
}

// TraceQueryEnd cancels the cut of a statement that wasn't sent.
func (c *cutter) TraceQueryEnd(_ context.Context, conn *pgx.Conn, _ pgx.TraceQueryEndData) {
	transportOf(conn).planned.Store(nil)
}

// TracePrepareStart holds a cut back, because preparing a write doesn't commit it.
func (c *cutter) TracePrepareStart(ctx context.Context, conn *pgx.Conn, _ pgx.TracePrepareStartData) context.Context {
	transportOf(conn).preparing.Store(true)
	return ctx
}

// TracePrepareEnd lets the cut meet the next request.
func (c *cutter) TracePrepareEnd(_ context.Context, conn *pgx.Conn, _ pgx.TracePrepareEndData) {
	transportOf(conn).preparing.Store(false)
}

// cut is the planned end of a connection.
type cut struct {
	point  cutPoint
	commit bool
}

// cutConn is a connection below TLS. After a cut it acts as if the peer had closed it.
type cutConn struct {
	net.Conn
	cutter *cutter
	// planned waits for the next request, and awaiting for the response to a request.
	planned, awaiting atomic.Pointer[cut]
	preparing, closed atomic.Bool
}

// localAddr leads from a connection to its cutConn: TLS and the driver's wrappers pass LocalAddr on.
type localAddr struct {
	net.Addr
	conn *cutConn
}

func transportOf(conn *pgx.Conn) *cutConn { return conn.PgConn().Conn().LocalAddr().(localAddr).conn }

// LocalAddr implements net.Conn.
func (c *cutConn) LocalAddr() net.Addr { return localAddr{c.Conn.LocalAddr(), c} }

// SupportsDeadlines lets the driver call Read and Write directly; see cluster.DialFunc.
func (c *cutConn) SupportsDeadlines() bool { return true }

// Write sends a request, and carries out the planned cut.
func (c *cutConn) Write(request []byte) (int, error) {
	if c.preparing.Load() {
		return c.Conn.Write(request)
	}
	switch planned := c.planned.Swap(nil); {
	case planned == nil:
	case planned.point == beforeRequest:
		c.close(planned)
		return len(request), nil
	case planned.point == afterRequest:
		c.closed.Store(true) // pgx may read the response before Write returns
		defer c.close(planned)
	default:
		c.awaiting.Store(planned)
	}
	return c.Conn.Write(request)
}

// Read discards a response that a cut awaits.
func (c *cutConn) Read(response []byte) (int, error) {
	n, err := c.Conn.Read(response)
	if n > 0 {
		if planned := c.awaiting.Swap(nil); planned != nil {
			c.close(planned)
		}
	}
	if c.closed.Load() {
		return 0, io.EOF
	}
	return n, err
}

func (c *cutConn) close(planned *cut) {
	c.closed.Store(true)
	_ = c.Conn.Close() // the connection is lost either way
	c.cutter.cuts.Add(1)
	if planned.commit {
		c.cutter.commitCuts.Add(1)
	}
}
