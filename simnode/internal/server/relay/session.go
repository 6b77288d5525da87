package relay

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/internal/simsupport/scratchdb"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// Config speaks for a node. Its functions must be set, and safe for concurrent use.
type Config struct {
	Server *Server
	// Parameters are reported to each client at its login.
	Parameters []session.Parameter
	// Show answers SHOW for a setting of the simulator; ok is false if there is no such
	// setting.
	Show func(name string) (value string, ok bool)
	// Seam is told of each session, statement and commit. It may not be nil.
	Seam *seam.Hub
	// ReadOnly reports whether new transactions may not write.
	ReadOnly func() bool
	// Troubled reports whether a commit may fail to get the votes of a majority now.
	Troubled func() bool
	// Vote asks for those votes. Its error ends the transaction.
	Vote func(context.Context) error
}

// Client is a client that a node has admitted.
type Client struct {
	Conn net.Conn
	// Session is what the seam is told. Relay adds PID and Application.
	Session hook.Session
	// In is what the client sends after its startup message.
	In io.Reader
	// Startup is the startup message with its length.
	Startup []byte
	// Watch ends the context of Serve as soon as the client has gone. It lasts until the next
	// read of In.
	Watch func()
	// AdminSQL answers the statements that name the schema simnode.
	AdminSQL AdminSQL
	// Opened is told the key of the client's session, and what a cancel request with
	// that key must call.
	Opened func(pid uint32, secret []byte, cancel func())
}

// relayed is one client with its session on the server. Two goroutines serve it: one
// passes on what the client sends, the other what the server sends.
type relayed struct {
	cfg      *Config
	ctx      context.Context
	client   Client
	server   net.Conn
	up       *source       // from the client
	to       *bufio.Writer // to the server
	down     *source       // from the server
	over     chan struct{} // closed when the server sends nothing more
	answered chan struct{} // gets a signal at each ReadyForQuery
	ending   sync.Once

	// These belong to the goroutine that reads from the client.
	statements map[string]prepared // the client's, by name
	portals    map[string]*portal  // the client's, by name
	unsynced   bool                // messages were passed on that no Sync has followed yet
	skipping   bool                // the server skips everything up to the next Sync
	uncounted  bool                // pendingReady may be too high: the server skips a Query in a series that has failed
	call       *seam.Call          // of the message in hand, and of a Query that is held
	last       bool                // the connection is cut at the end of what was passed on
	refusals   int                 // how many messages were made to fail

	writing sync.Mutex // held while a message is written to the client
	out     *output    // guarded by writing

	pid      uint32 // set before the first ReadyForQuery
	secret   []byte // likewise
	loggedIn bool   // the answering goroutine's
	readOnly atomic.Bool
	status   atomic.Uint32 // of the last ReadyForQuery; 0 before the first
	held     atomic.Pointer[held]
	waiting  atomic.Pointer[context.CancelCauseFunc] // ends a wait of relay's own
	refused  sync.Map                                // answers to messages that were made to fail, by number
	muted    atomic.Pointer[muted]                   // nil unless the client's connection will be cut
	early    atomic.Bool                             // only relay has asked for the answers that come now, so they stay in out
	withheld atomic.Bool                             // out ends with a response whose After hook is yet to run

	tap          *seam.Tap // set before the first ReadyForQuery
	pendingQueue pendingQueue
	sampler      sampler
	guard        guard
	txState      txState // the answering goroutine's, and the other's while the pendingQueue is empty

	superuser atomic.Bool // the session's role is one
	interim   atomic.Bool // the server answers only the beginning of the client's Query
	sentError atomic.Bool // the client has got an error for that

	mu           sync.Mutex
	pendingReady int  // guarded by mu: how often the server still has to say ReadyForQuery
	simple       bool // guarded by mu: the last of them is for a Query
	copying      bool // guarded by mu: the server takes COPY data, and no Sync
}

// Serve passes on what the client and a session of its own on the server have to say to
// each other, until one of them or ctx ends. A *CutError asks for a cut of the
// client's connection; a *sqlerr.Error is for the client.
func (c *Config) Serve(ctx context.Context, client Client) error {
	if name := client.Session.Database; name != c.Server.Database() { // that one may be a pooler's alias
		if err := c.Server.scope.Check(ctx, scratchdb.LogIn, scratchdb.Database, name); err != nil {
			return loginRefusal(err)
		}
	}
	server, err := c.Server.dial(ctx)
	if err != nil {
		return sqlerr.Fatal("57P03", "the node can't reach its PostgreSQL server").WithDetail("%v", err)
	}
	r := &relayed{
		cfg: c, ctx: ctx, client: client, server: server, over: make(chan struct{}), answered: make(chan struct{}, 1),
		to: bufio.NewWriterSize(server, bufferBytes), out: newOutput(client.Conn),
		statements: map[string]prepared{}, portals: map[string]*portal{},
		pendingReady: 1, // the login
	}
	defer func() { _ = server.Close() }()
	r.pendingQueue.emptied = make(chan struct{}, 1)
	r.up, r.down = newSource(client.In, r.to.Flush), newSource(server, r.flush)
	stop := context.AfterFunc(ctx, r.abandon)
	defer stop()
	mustCut := false
	go func() { // ends with the server's connection
		defer close(r.over)
		mustCut = r.answers()
		_ = client.Conn.SetReadDeadline(time.Now()) // wakes the other one
	}()
	_, _ = r.to.Write(client.Startup) // an error stays with the writer
	err = r.requests()
	if errors.Is(err, seam.ErrCut) {
		r.mute(hook.Action{Cut: hook.CutAfter})
	}
	_ = r.to.Flush() // Terminate
	r.abandon()
	<-r.over
	var refusal *sqlerr.Error
	switch {
	case mustCut, errors.Is(err, seam.ErrCut), r.muted.Load() != nil:
		err = seam.ErrCut
	case errors.As(err, &refusal):
	default:
		err = nil // one of the two connections has ended
	}
	r.finish(err)
	if errors.Is(err, seam.ErrCut) {
		return r.flushBeforeCut()
	}
	_ = r.out.Flush() // the client may have gone
	return err
}

// abandon ends the session on the server. What it still does there is cancelled: the client
// or the node has gone. It returns when that is done, whichever goroutine has called it
// first.
func (r *relayed) abandon() {
	r.ending.Do(func() {
		if r.status.Load() != 0 && r.working() {
			r.cfg.Server.cancel(r.pid, r.secret)
			r.awaitLastResponses()
		}
		_ = r.server.SetDeadline(time.Now()) // ends both goroutines; Serve closes it
	})
}

// working reports whether the server has something to answer.
func (r *relayed) working() bool {
	busy, _, _ := r.pendingQueue.state()
	h := r.held.Load()
	return busy || h != nil && h.own
}

// awaitLastResponses waits a second at most for the last answers: what has ended before the cancel request
// came is still told.
func (r *relayed) awaitLastResponses() {
	for limit := time.After(time.Second); r.ctx.Err() != nil || r.working(); {
		select {
		case <-r.pendingQueue.emptied:
		case <-r.over:
			return
		case <-limit:
			return
		}
	}
}

// flush sends what is written to the client, unless relay has yet to decide about it.
func (r *relayed) flush() error {
	if h := r.held.Load(); h != nil && !h.flushes.Load() || r.early.Load() || r.withheld.Load() {
		return nil
	}
	if muted := r.muted.Load(); muted != nil && !muted.within {
		return nil
	}
	r.writing.Lock()
	defer r.writing.Unlock()
	return r.out.Flush()
}

// answers passes on what the server sends. mustCut reports that the client's connection must
// be cut, because the end has come in the middle of a message or a fault wants it.
func (r *relayed) answers() (mustCut bool) {
	for {
		m, err := r.down.next()
		if err != nil {
			return false
		}
		if !r.loggedIn && m.kind == 'Z' {
			if m.raw = bytes.Clone(m.raw); !r.checkLogin() {
				return false
			}
		}
		r.noteAnswer(&m)
		if err := r.answer(&m); err != nil {
			return !errors.Is(err, errEnded)
		}
	}
}

// errEnded ends the answers between two messages when the session's time is over. The node
// tells the client why.
var errEnded = errors.New("relay: the session is over")

func (r *relayed) answer(m *message) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	if m.kind == 'E' {
		r.substituteError(m)
	} else if m.kind == 'S' {
		r.noteRole(m)
	}
	if !r.loggedIn {
		r.login(m)
		return r.writeToClient(m)
	}
	if h := r.held.Load(); h != nil {
		if !h.own {
			r.follow(m, true)
		}
		return h.take(r, m)
	}
	ending := r.ctx.Err() != nil
	if ending && m.kind == 'E' {
		return errEnded
	}
	r.follow(m, false)
	switch m.kind {
	case 'G':
		r.copyBegins()
	case 'Z':
		if r.ready(m.raw[5]); r.muted.Load() != nil {
			return seam.ErrCut
		}
	}
	if err := r.forward(m); err != nil || !ending || m.kind != 'Z' {
		return err
	}
	return errEnded
}

// forward writes a message of the server to the client, unless a cut hides it.
func (r *relayed) forward(m *message) error {
	if muted := r.muted.Load(); r.suppresses(m.kind) || muted != nil && !muted.allows(m, r.out) {
		_, err := io.CopyN(io.Discard, r.down.r, m.more)
		return err
	}
	if err := r.writeToClient(m); err != nil || m.kind != 'G' {
		return err
	}
	return r.out.Flush()
}

func (r *relayed) writeToClient(m *message) error {
	start := r.out.position()
	err := r.down.pass(m, r.out.Writer)
	r.out.endMessage(m.kind, start)
	return err
}

// login changes what the server says until its first ReadyForQuery.
func (r *relayed) login(m *message) {
	switch m.kind {
	case 'R':
		m.raw = withoutBinding(m.raw)
	case 'S':
		if name, rest := text(m.body()); name == "application_name" {
			r.client.Session.Application, _ = text(rest)
		}
	case 'K':
		if key := m.body(); len(key) > 4 {
			r.pid, r.secret = binary.BigEndian.Uint32(key), bytes.Clone(key[4:])
			r.client.Opened(r.pid, r.secret, r.cancel)
		}
	case 'Z':
		r.loggedIn, r.client.Session.PID = true, r.pid
		r.txState.read(string(r.client.Startup))
		r.txState.setStatus('I')
		r.tap = r.cfg.Seam.Tap(r.client.Session)
		r.tap.Open()
		var told []byte
		for _, p := range r.cfg.Parameters {
			told = append(told, encode(&pgproto3.ParameterStatus{Name: p.Name, Value: p.Value})...)
		}
		if name := r.client.Session.Client; name != "" {
			told = append(told, encode(&pgproto3.ParameterStatus{Name: ClientParameter, Value: name})...)
		}
		m.raw = append(told, m.raw...)
		r.ready(m.raw[len(m.raw)-1])
	}
}

// ClientParameter reports hook.Session.Client at the login, unless that is empty.
const ClientParameter = "simnode.client"

// withoutBinding takes the mechanisms with channel binding out of an offer of SASL: they
// need TLS on the client's side, where a node has none.
func withoutBinding(raw []byte) []byte {
	var offer pgproto3.AuthenticationSASL
	if offer.Decode(raw[5:]) != nil {
		return raw // it is another request, or OK
	}
	offer.AuthMechanisms = slices.DeleteFunc(offer.AuthMechanisms, func(name string) bool { return name == "SCRAM-SHA-256-PLUS" })
	return encode(&offer)
}

// requests passes on what the client sends.
func (r *relayed) requests() error {
	for {
		m, err := r.up.next()
		if err != nil {
			return err
		}
		if err := r.request(&m); err != nil {
			return err
		}
		if err := r.concludeAdminSQL(&m); err != nil {
			return err
		}
		if m.kind == 'X' {
			return nil
		}
	}
}

func (r *relayed) request(m *message) error {
	if r.status.Load() == 0 {
		if m.kind == 'p' || m.kind == 'X' {
			return r.pass(m) // the login
		}
		if err := r.awaitLogin(); err != nil {
			return err
		}
	}
	if r.last && strings.IndexByte("QPBDECF", m.kind) >= 0 {
		_ = r.to.Flush() // if it fails, the answers end too
		r.client.Watch()
		<-r.over
		return errServerGone
	}
	if r.guard.watching.Load() && !r.unsynced && r.allAnswered() && r.status.Load() == 'I' {
		r.guard.watching.Store(false)
	}
	if err := r.prepare(m); err != nil || m.raw == nil {
		return err
	}
	if m.watched && r.unsynced {
		if done, err := r.joinSeries(m); done || err != nil {
			return err
		}
	}
	if strings.IndexByte("QPBDECF", m.kind) >= 0 && !r.unsynced && r.caughtUp() {
		if err := r.syncReadOnly(); err != nil {
			return err
		}
		if r.interceptsCommits() {
			if done, err := r.interceptCommit(m); done || err != nil {
				return err
			}
		}
	}
	r.uncounted = r.uncounted || r.unsynced && (m.kind == 'Q' || m.kind == 'F')
	r.expect(m.kind)
	r.unsynced = strings.IndexByte("PBDECH", m.kind) >= 0
	r.last = r.last || r.muted.Load() != nil && (m.kind == 'Q' || m.kind == 'S')
	return r.pass(m)
}

// caughtUp is allAnswered, but waits for the answers if a fault concerns the next transaction. A
// client that pipelines would get past the fault otherwise.
func (r *relayed) caughtUp() bool {
	if r.allAnswered() {
		r.uncounted = false
		return true
	}
	faulty := r.interceptsCommits() || r.cfg.ReadOnly() || r.readOnly.Load()
	if !faulty || r.uncounted || r.to.Flush() != nil {
		return false
	}
	r.client.Watch()
	for !r.allAnswered() {
		select {
		case <-r.answered:
		case <-r.over:
			r.abandon() // nothing more may reach the server
			return false
		}
	}
	_ = r.flush() // before the next exchange is held; an error stays with the writer
	return true
}
