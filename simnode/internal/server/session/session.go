package session

import (
	"context"
	"strconv"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/notify"
	"github.com/anywriter/anywriter/simnode/internal/cache/occupancy"
	"github.com/anywriter/anywriter/simnode/internal/schema/sequence"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
)

// Session is one client's session. One goroutine uses it at a time.
type Session struct {
	cfg      *Config
	start    Startup
	database uint32 // the OID of start.Database
	occupant occupancy.Occupant
	base     context.Context // lives as long as the connection; commits run under it
	settings *setting.Values
	block    txblock.State
	tx       transaction
	prepared map[string]*prepared
	portals  map[string]*portal
	unnamed  bound    // room for the portal ""
	sink     *rowSink // of the last statement, for the next; nil while one runs
	source   string   // the whole text that the running command is part of
	env      Env
	roles    map[string]uint32 // the created roles that it has taken, by their names at the time
	listener *notify.Listener  // nil while the session listens to nothing
	seqs     *sequence.Session
	board    *board
	activity activity
	locks    *lock.Session
	decoded  context.CancelFunc // ends the context in which parameters are decoded; may be nil
	// owed is the snapshot of answers that are buffered but may not leave yet;
	// 0 if none.
	owed txlog.LSN

	tap    *seam.Tap  // may be nil
	call   *seam.Call // of the present message; nil while the seam has no set
	detail detail
}

// Open builds the session of an authenticated client. ctx lives as long as the
// client's connection. The error is a *sqlerr.Error for a database or settings of
// the startup message that cannot be had.
func (f *Factory) Open(ctx context.Context, start Startup) (*Session, error) {
	s := f.newSession(ctx, start)
	if err := s.enterDatabase(ctx); err != nil {
		return nil, err
	}
	s.initEnv()
	s.env.Open.MaxBytes = f.cfg.MaxBufferedBytes
	s.board.enter(s)
	return s, nil
}

func (f *Factory) newSession(ctx context.Context, start Startup) *Session {
	return &Session{
		cfg:      &f.cfg,
		start:    start,
		base:     ctx,
		tap:      start.Tap,
		board:    &f.board,
		settings: setting.New(f.defs, start.User),
		block:    txblock.Idle,
		prepared: map[string]*prepared{},
		roles:    map[string]uint32{},
		portals:  map[string]*portal{},
	}
}

func nodeName(id txlog.NodeID) string { return strconv.Itoa(int(id)) }

// Close rolls back what is open and gives everything back.
func (s *Session) Close() {
	s.rollback()
	s.stopListening()
	s.block = txblock.Idle
	s.endTemporary()
	s.env.Advisory.UnlockAll()
	s.locks.Close()
	s.board.leave(s)
	s.occupant.Leave(s.cfg.Node.Applied())
	clear(s.prepared)
	_ = s.env.Background.Wait(context.Background())
}

// Status is the byte of ReadyForQuery.
func (s *Session) Status() byte {
	switch s.block {
	case txblock.Idle, txblock.Single:
		return 'I'
	case txblock.Failed:
		return 'E'
	default:
		return 'T'
	}
}

// StatusAtFlush is Status, but T also in an implicit transaction.
func (s *Session) StatusAtFlush() byte {
	if s.block == txblock.Single {
		return 'T'
	}
	return s.Status()
}

// Style is how the settings want values to be read and written as text.
func (s *Session) Style() Style {
	style := s.settings.Cached.Style
	style.Types = s.env.Types(nil)
	if style.Now = s.tx.began; style.Now.IsZero() {
		style.Now = s.now()
	}
	return style
}

// Changed gives the reported settings that changed since the last call; the first
// call gives all of them.
func (s *Session) Changed() []Parameter { return s.settings.Changed() }

// IdleTimeout says how long the client may now be silent, and the error that ends
// the session then; 0 means for ever.
func (s *Session) IdleTimeout() (time.Duration, *sqlerr.Error) {
	v := &s.settings.Cached
	switch idle := s.Status() == 'I'; {
	case idle && v.IdleSession > 0:
		return v.IdleSession, sqlerr.Fatal("57P05", "terminating connection due to idle-session timeout")
	case !idle && v.IdleInTx > 0:
		return v.IdleInTx, sqlerr.Fatal("25P03", "terminating connection due to idle-in-transaction timeout")
	default:
		return 0, nil
	}
}

// notice sends a notice or warning if client_min_messages lets it through.
func (s *Session) notice(e *sqlerr.Error) {
	if e.Severity == "INFO" || setting.NoticeLevel(e.Severity) >= s.settings.Cached.MinLevel {
		s.start.Client.Notice(e)
	}
}

// limited puts statement_timeout on a command's context. A Service has its own limit instead.
func (s *Session) limited(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.cfg.Service != nil {
		return s.limitAge(ctx)
	}
	d := s.settings.Cached.StatementTimeout
	if d == 0 {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, d, sqlerr.New("57014", "canceling statement due to statement timeout"))
}
