package differential_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// serverDialer opens a connection to one server.
type serverDialer func() (net.Conn, error)

// pooler is a connection pooler like PgBouncer, pgcat or PgDog. It answers logins itself,
// logs in to a server when a statement needs one, and prepares the client's statements
// on whichever server connection they run.
type pooler struct {
	// primary gets every statement that standby doesn't get.
	primary serverDialer
	// standby, if set, gets the plain SELECTs outside transactions.
	standby serverDialer
	// routesByLastText makes the last text of a request choose the server, also for the transaction that
	// the request begins. PgCat does so. It needs transactionMode.
	routesByLastText bool
	// hidesStandby keeps the driver's own queries on the primary.
	hidesStandby bool
	// transactionMode makes clients share server connections between transactions.
	transactionMode bool
	// answersBegin makes the pooler answer a request that begins with BEGIN by itself, unless the request
	// has two Executes. PgDog does so.
	answersBegin bool
	// cutAfterBegin makes it close the client's connection after the next such answer.
	cutAfterBegin atomic.Bool
	// parameters are reported at each login, whatever the servers would say.
	parameters map[string]string
	// mixedSet says what becomes of a text with SET LOCAL and a query.
	mixedSet mixedSetHandling
	// maxClients limits the clients, unless it is 0. Further logins fail with fullCode.
	maxClients int
	fullCode   string
	// refusedAsFull counts those logins. It must be set with maxClients.
	refusedAsFull *atomic.Int64

	// running counts the goroutines that read from servers.
	running sync.WaitGroup

	mu sync.Mutex
	// clients is the number of clients that are logged in.
	clients int
	// lastPID is the process ID that the latest client was told. No server has it.
	lastPID uint32
	// idle holds the server connections that no client is using, in transaction mode.
	idle []*serverConn
	// serverFreeCh, if not nil, keeps clients from getting a server connection until it is closed, or for
	// queryWaitTimeout.
	serverFreeCh     <-chan struct{}
	queryWaitTimeout time.Duration
}

// mixedSetHandling is what a pooler does with a text that has SET LOCAL and a query. Versions of PgDog
// refuse it, or split it and keep the setting for the session.
type mixedSetHandling uint8

const (
	forwardsMixedSet mixedSetHandling = iota
	refusesMixedSet
	keepsMixedSet
)

// rewrite returns the message that the server gets in place of a client's.
func (h mixedSetHandling) rewrite(m message) message {
	if h == forwardsMixedSet || m[0] != 'Q' {
		return m
	}
	text := decode[pgproto3.Query](m).String
	switch {
	case !strings.Contains(text, "set local ") || !strings.Contains(text, "select "):
		return m
	case h == refusesMixedSet:
		text = "do $$ begin raise 'SET must not be mixed with other commands' using errcode = '58000'; end $$"
	default:
		text = strings.ReplaceAll(text, "set local ", "set ")
	}
	return encode(&pgproto3.Query{String: text})
}

// poolerError is an error with which PgBouncer disconnects a client.
type poolerError string

func (e poolerError) Error() string { return string(e) }

const errQueryWaitTimeout poolerError = "query_wait_timeout"

// exhaustPool lets no further client have a server connection until ctx ends.
func (p *pooler) exhaustPool(ctx context.Context, queryWaitTimeout time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.serverFreeCh, p.queryWaitTimeout = ctx.Done(), queryWaitTimeout
}

// awaitFreeServer waits until a client may have a server connection.
func (p *pooler) awaitFreeServer() error {
	p.mu.Lock()
	serverFreeCh, timeout := p.serverFreeCh, p.queryWaitTimeout
	p.mu.Unlock()
	if serverFreeCh == nil {
		return nil
	}
	select {
	case <-serverFreeCh:
		return nil
	case <-time.After(timeout):
		return errQueryWaitTimeout
	}
}

// listen serves clients on the loopback for the length of a test, and returns a DSN.
func (p *pooler) listen(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	clients.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			clients.Go(func() { p.serve(conn) })
		}
	})
	t.Cleanup(func() {
		require.NoError(t, listener.Close())
		cancel()
		clients.Wait()
		p.close()
	})
	return "postgres://postgres@" + listener.Addr().String() + "/postgres?sslmode=disable"
}

// dialTCP returns a dialer for a server on the loopback.
func dialTCP(addr string) serverDialer {
	return func() (net.Conn, error) { return net.Dial("tcp", addr) }
}

// close closes the idle server connections. The clients must be gone.
func (p *pooler) close() {
	p.mu.Lock()
	idle := p.idle
	p.idle = nil
	p.mu.Unlock()
	for _, server := range idle {
		server.close()
	}
	p.running.Wait()
}

// serve serves one client until its connection ends.
func (p *pooler) serve(conn net.Conn) {
	defer conn.Close()
	if startup := receiveStartup(conn); startup != nil {
		p.serveLogin(conn, startup)
	}
}

// serveLogin is serve for a client whose startup message has been read.
func (p *pooler) serveLogin(conn net.Conn, startup *pgproto3.StartupMessage) {
	pid, admitted := p.admit()
	if !admitted {
		sendFatal(conn, p.fullCode, "max clients reached")
		return
	}
	c := &poolerClient{pooler: p, conn: conn, startup: startup, prepared: map[string]message{}, status: 'I'}
	defer c.leave()
	if sendLoginOK(conn, pid, p.parameters) != nil {
		return
	}
	for reader := bufio.NewReader(conn); ; {
		request, err := readRequest(reader)
		if err != nil {
			return
		}
		switch err := c.forward(request); {
		case errors.As(err, new(poolerError)):
			sendFatal(conn, "08P01", err.Error())
			return
		case err != nil:
			sendFatal(conn, "08P01", "server connection failed: "+err.Error())
			return
		}
	}
}

func (p *pooler) admit() (pid uint32, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.maxClients > 0 && p.clients >= p.maxClients {
		p.refusedAsFull.Add(1)
		return 0, false
	}
	p.clients++
	p.lastPID++
	return 1<<30 + p.lastPID, true
}

// takeIdle returns an open idle connection to the standby or the primary, or nil.
func (p *pooler) takeIdle(toStandby bool) *serverConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = slices.DeleteFunc(p.idle, (*serverConn).closed)
	i := slices.IndexFunc(p.idle, func(s *serverConn) bool { return s.toStandby == toStandby })
	if i < 0 {
		return nil
	}
	server := p.idle[i]
	p.idle = slices.Delete(p.idle, i, i+1)
	return server
}

// poolerClient is the state of one client of a pooler.
type poolerClient struct {
	pooler  *pooler
	conn    net.Conn
	startup *pgproto3.StartupMessage
	// prepared has the Parse message of each named statement.
	prepared map[string]message
	// servers are the connections that the client holds, at most one to each server.
	servers []*serverConn
	// status is the transaction status of the last ReadyForQuery.
	status byte
}

func (c *poolerClient) leave() {
	for _, server := range c.servers {
		server.close()
	}
	c.pooler.mu.Lock()
	defer c.pooler.mu.Unlock()
	c.pooler.clients--
}

// isSelect reports whether a text is a single SELECT.
func isSelect(sql string) bool {
	return strings.HasPrefix(strings.ToLower(strings.TrimSpace(sql)), "select") && !strings.Contains(sql, ";")
}

func needsPrimary(sql string) bool {
	contains := func(word string) bool { return strings.Contains(sql, word) }
	return !isSelect(sql) || slices.ContainsFunc([]string{"for update", "for share", "nextval(", "pg_advisory"}, contains)
}

// choosesStandby reports whether a request with these texts goes to the standby.
func (c *poolerClient) choosesStandby(texts []string) bool {
	p := c.pooler
	switch {
	case c.status != 'I':
		return p.routesByLastText && c.servers[0].toStandby
	case p.standby == nil, len(texts) == 0:
		return false
	case p.hidesStandby && strings.Contains(strings.Join(texts, ";"), "pg_catalog."):
		return false
	case p.routesByLastText:
		return !needsPrimary(texts[len(texts)-1])
	default:
		return !slices.ContainsFunc(texts, needsPrimary)
	}
}

// forward sends a request to a server, and its response to the client.
func (c *poolerClient) forward(request []message) error {
	request[0] = c.pooler.mixedSet.rewrite(request[0])
	texts, parsed, used := c.inspect(request)
	server, err := c.server(c.choosesStandby(texts))
	if err != nil {
		return err
	}
	if c.pooler.answersBegin && c.status == 'I' && passesForBegin(request, texts) {
		return c.answerBegin(server, request, texts[0])
	}
	if err := server.prepare(parsed, used); err != nil {
		return err
	}
	// Only commands that end their transaction come before a Flush, so a Sync does the same on the server.
	flushes := request[len(request)-1][0] == 'H'
	if flushes {
		request[len(request)-1] = encode(&pgproto3.Sync{})
	}
	response, err := server.roundTrip(request...)
	if err == nil && flushes { // the client keeps the server
		response = response[:len(response)-1]
	} else if err == nil {
		c.status = response[len(response)-1].body()[0]
		c.releaseServer()
	}
	_, writeErr := c.conn.Write(slices.Concat(response...))
	return errors.Join(err, writeErr)
}

// passesForBegin reports whether a request of the extended protocol begins with BEGIN, and executes nothing else.
func passesForBegin(request []message, texts []string) bool {
	executes := slices.DeleteFunc(slices.Clone(request), func(m message) bool { return m[0] != 'E' })
	return len(executes) == 1 && len(texts) > 0 && strings.HasPrefix(texts[0], "begin")
}

// answerBegin sends only BEGIN to the server, and answers each message of the request as if it were BEGIN's.
func (c *poolerClient) answerBegin(server *serverConn, request []message, begin string) error {
	if _, err := server.roundTrip(encode(&pgproto3.Query{String: begin})); err != nil {
		return err
	}
	c.status = 'T'
	answers := map[byte]pgproto3.Message{
		'P': &pgproto3.ParseComplete{}, 'B': &pgproto3.BindComplete{}, 'D': &pgproto3.NoData{},
		'E': &pgproto3.CommandComplete{CommandTag: []byte("BEGIN")}, 'S': &pgproto3.ReadyForQuery{TxStatus: c.status},
	}
	var response []pgproto3.Message
	for _, m := range request {
		answer, ok := answers[m[0]]
		if !ok {
			return errors.New("unexpected message beside BEGIN")
		}
		if m[0] == 'D' && decode[pgproto3.Describe](m).ObjectType == 'S' {
			response = append(response, &pgproto3.ParameterDescription{})
		}
		response = append(response, answer)
	}
	_, err := c.conn.Write(encode(response...))
	if c.pooler.cutAfterBegin.Swap(false) {
		return c.conn.Close()
	}
	return err
}

// inspect returns the SQL of a request, the names that it prepares, and the statements
// that it uses from earlier requests.
func (c *poolerClient) inspect(request []message) (texts, parsed []string, used map[string]message) {
	used = map[string]message{}
	use := func(name string) {
		if parse, ok := c.prepared[name]; ok && !slices.Contains(parsed, name) {
			used[name] = parse
			texts = append(texts, decode[pgproto3.Parse](parse).Query)
		}
	}
	for _, m := range request {
		switch m[0] {
		case 'Q':
			texts = append(texts, decode[pgproto3.Query](m).String)
		case 'P':
			parse := decode[pgproto3.Parse](m)
			c.prepared[parse.Name] = m
			texts, parsed = append(texts, parse.Query), append(parsed, parse.Name)
		case 'B':
			use(decode[pgproto3.Bind](m).PreparedStatement)
		case 'D':
			if describe := decode[pgproto3.Describe](m); describe.ObjectType == 'S' {
				use(describe.Name)
			}
		}
	}
	return texts, parsed, used
}

// server returns the client's connection to the standby or the primary.
func (c *poolerClient) server(toStandby bool) (*serverConn, error) {
	for _, server := range c.servers {
		if server.toStandby == toStandby {
			return server, nil
		}
	}
	if err := c.pooler.awaitFreeServer(); err != nil {
		return nil, err
	}
	server := c.pooler.takeIdle(toStandby)
	if server == nil {
		var err error
		if server, err = c.pooler.login(toStandby, c.startup); err != nil {
			return nil, err
		}
	}
	c.servers = append(c.servers, server)
	server.setOwner(c.conn)
	return server, nil
}

// releaseServer returns the server connection to the pooler after a transaction.
func (c *poolerClient) releaseServer() {
	if !c.pooler.transactionMode || c.status != 'I' {
		return
	}
	c.servers[0].setOwner(nil)
	c.pooler.mu.Lock()
	defer c.pooler.mu.Unlock()
	c.pooler.idle, c.servers = append(c.pooler.idle, c.servers...), nil
}

// serverConn is a connection from a pooler to a server.
type serverConn struct {
	conn      net.Conn
	toStandby bool
	// responses has the messages up to each ReadyForQuery. It is closed with the connection.
	responses chan []message
	// done is closed when the connection has ended.
	done chan struct{}

	mu sync.Mutex
	// owner is the connection of the client that holds this one, or nil. It is closed
	// when the server ends the session.
	owner net.Conn
}

// login opens a server connection. The servers behind a pooler must trust it.
func (p *pooler) login(toStandby bool, startup *pgproto3.StartupMessage) (*serverConn, error) {
	dial := p.primary
	if toStandby {
		dial = p.standby
	}
	conn, err := dial()
	if err != nil {
		return nil, err
	}
	server := &serverConn{conn: conn, toStandby: toStandby, responses: make(chan []message, 1), done: make(chan struct{})}
	p.running.Go(server.read)
	if _, err := server.roundTrip(encode(startup)); err != nil {
		server.close()
		return nil, err
	}
	return server, nil
}

// read receives responses until the connection ends.
func (s *serverConn) read() {
	defer close(s.done)
	defer close(s.responses)
	defer s.conn.Close()
	var response []message
	for reader := bufio.NewReader(s.conn); ; {
		m, err := readMessage(reader)
		if err != nil {
			break
		}
		if response = append(response, m); m[0] == 'Z' {
			s.responses <- response
			response = nil
		}
	}
	if owner := s.setOwner(nil); owner != nil {
		_, _ = owner.Write(slices.Concat(response...)) // the server's last words, if any
		_ = owner.Close()
	}
}

func (s *serverConn) setOwner(owner net.Conn) (previous net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous, s.owner = s.owner, owner
	return previous
}

func (s *serverConn) close() {
	s.setOwner(nil)
	_ = s.conn.Close()
}

func (s *serverConn) closed() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

func (s *serverConn) roundTrip(request ...message) ([]message, error) {
	if _, err := s.conn.Write(slices.Concat(request...)); err != nil {
		return nil, err
	}
	response, ok := <-s.responses
	if !ok {
		return nil, io.ErrUnexpectedEOF
	}
	return response, nil
}

// prepare frees the names that a request prepares, and prepares the statements that it
// uses. If a statement can't be prepared, the request itself fails.
func (s *serverConn) prepare(parsed []string, used map[string]message) error {
	var request []message
	for _, name := range parsed {
		if name != "" {
			request = append(request, encode(&pgproto3.Close{ObjectType: 'S', Name: name}))
		}
	}
	for name, parse := range used {
		request = append(request, encode(&pgproto3.Close{ObjectType: 'S', Name: name}), parse)
	}
	if len(request) == 0 {
		return nil
	}
	_, err := s.roundTrip(append(request, encode(&pgproto3.Sync{}))...)
	return err
}
