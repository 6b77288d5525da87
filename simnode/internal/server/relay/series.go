package relay

import (
	"io"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// series is what a client sends by the extended protocol up to a Sync, while the node
// intercepts commits. Relay may divide it by a Sync of its own.
type series struct {
	*relayed
	part   *held // what was sent since the last Sync; nil if nothing was
	begun  bool  // the open transaction is relay's
	open   bool  // the client has bound BEGIN
	ahead  bool  // a statement that commits on its own was bound
	chains bool  // chains is set if the series ends the client's transaction, and may begin the next
	over   bool  // the node has refused one that ends the client's transaction
	undone bool  // ROLLBACK was bound, so open and begun may be out of date
	unread int64 // bytes of the present message that are yet to be read
	fed    int   // ends of COPY data that came before the server's wish for it
}

// interceptSeriesCommit carries out a series, of which m is the first message.
func (r *relayed) interceptSeriesCommit(m *message) error {
	return (&series{relayed: r, open: r.status.Load() != 'I'}).run(m)
}

// run carries out the series from m on.
func (s *series) run(m *message) error {
	r := s.relayed
	r.unsynced = true
	defer func() { r.unsynced = false }()
	for {
		if over, err := s.step(m); over || err != nil {
			return err
		}
		next, err := r.up.next()
		if err != nil {
			return err
		}
		if err := r.prepare(&next); err != nil {
			return err
		}
		m = &next
	}
}

func (s *series) step(m *message) (over bool, err error) {
	if m.kind == 'S' && s.part == nil {
		return true, s.end()
	}
	s.unread = m.more
	if (m.kind == 'B' || m.kind == 'Q') && s.undone {
		if failed, err := s.cut(); failed || err != nil {
			return true, err
		}
		s.undone, s.begun, s.open = false, false, s.status.Load() != 'I'
	}
	if m.kind == 'Q' {
		if over, err := s.query(m); over || err != nil {
			return true, err
		}
	}
	if m.kind == 'B' && !s.skipping {
		if answered, over, err := s.bound(m); answered || err != nil {
			return over, err
		}
	}
	if s.part == nil {
		s.part = newHeld(false, false)
		s.held.Store(s.part)
	}
	switch m.kind {
	case 'H':
		s.part.flushes.Store(true)
	case 'c', 'f':
		s.fed++
	}
	if err := s.pass(m); err != nil {
		return true, err
	}
	if m.kind != 'S' && m.kind != 'Q' && m.kind != 'F' {
		return false, nil
	}
	s.early.Store(true) // a cut at the commit hides the result
	if _, err := s.wait(); err != nil {
		return true, err
	}
	return true, s.end()
}

// query handles a Query that ends the series. over is false if it is yet to be sent.
func (s *series) query(m *message) (over bool, err error) {
	if failed, err := s.cut(); failed || err != nil {
		return true, err
	}
	return s.interceptCommit(m)
}

// bound does what a statement needs before it is bound. answered is set if the client has
// its answer and the message isn't sent.
func (s *series) bound(m *message) (answered, over bool, err error) {
	sql := s.statements[statementOf(m)].text
	switch kind := s.classifyGuarded(m, sql, s.open); {
	case kind == rollsBack:
		s.undone = true
	case kind == begins:
		s.open = true
	case kind == alone:
		if s.endsWatched(sql) {
			if failed, err := s.cut(); failed || err != nil {
				return true, true, err
			}
		}
		if skipped, err := s.drain(); skipped || err != nil {
			return false, false, err
		}
		refused := s.mayEnd(sql)
		if s.endsSession(refused) {
			return true, true, refused
		} else if refused != nil {
			s.over = stmtclass.Classify(sql).EndsTx
			return false, false, s.refuse(m, refused)
		}
		s.ahead, s.chains = true, stmtclass.Classify(sql).EndsTx
	case kind == commits && (s.open || s.begun):
		if failed, err := s.cut(); failed || err != nil {
			return true, true, err
		}
		if s.status.Load() == 'E' { // it rolls back
			s.undone = true
			return false, false, nil
		}
		over, err = s.commitBound()
		return true, over, err
	case kind == plain && !s.open && !s.begun:
		if failed, err := s.cut(); failed || err != nil {
			return true, true, err
		}
		s.begun = true
		return false, false, s.execOrFatal("begin")
	}
	return false, false, nil
}

// wait waits for the end of the part, whose Sync is sent.
func (s *series) wait() (*held, error) {
	part := s.part
	status, err := s.await(part)
	for ; err == nil && status == 'G'; status, err = s.await(part) {
		if s.fed--; s.fed < 0 { // the server has ignored the Sync, and wants its data
			if err := s.feed("S"); err != nil {
				return part, err
			}
		}
	}
	s.part, s.fed = nil, 0
	s.ahead = s.ahead && err == nil && part.failure == nil
	s.open = s.open && part.began || status == 'T' && !s.begun
	s.status.Store(uint32(status))
	return part, err
}

// cut ends the part by a Sync of relay's own. If it has failed, the client's other messages
// are skipped, as the server would, and the series is over.
func (s *series) cut() (failed bool, err error) {
	if s.part == nil {
		return false, nil
	}
	s.pendingQueue.add(item{kind: 'S'})
	_, _ = s.to.Write(encode(&pgproto3.Sync{})) // an error stays with the writer
	part, err := s.wait()
	if err != nil || part.failure == nil {
		return false, err
	}
	s.call = nil // its message is skipped
	if err := s.discard(); err != nil {
		return true, err
	}
	return true, s.end()
}

// end ends a transaction of relay's, and tells the client that the server is ready.
func (s *series) end() error {
	switch status := s.status.Load(); {
	case (s.begun && !s.open || s.over) && status == 'E':
		if err := s.execOrFatal("rollback"); err != nil {
			return err
		}
	case s.begun && !s.open && status == 'T':
		end, failed, err := s.commit()
		if err != nil {
			return err
		}
		if failed {
			return s.conclude(end)
		}
	case s.ahead && (status == 'I' || s.chains):
		if err := s.committed(nil); err != nil {
			return err
		}
	}
	return s.conclude(nil)
}

// commitBound ends the transaction where the client has bound COMMIT. The Bind, and what
// follows it up to Execute, isn't sent: relay answers it.
func (s *series) commitBound() (over bool, err error) {
	answers := encode(&pgproto3.BindComplete{})
	for {
		m, err := s.up.next()
		if err != nil {
			return true, err
		}
		switch m.kind {
		case 'D':
			if body := m.body(); len(body) > 0 && body[0] == 'S' {
				answers = append(answers, encode(&pgproto3.ParameterDescription{})...)
			}
			answers = append(answers, encode(&pgproto3.NoData{})...)
		case 'C':
			answers = append(answers, encode(&pgproto3.CloseComplete{})...)
		case 'H':
			s.flushed()
			if err := s.reply(answers); err != nil {
				return true, err
			}
			answers = nil
		case 'S': // bound, and never executed
			s.call = nil
			return true, s.conclude(answers)
		case 'E':
			return s.executeCommit(&m, answers)
		default:
			return true, sqlerr.Fatal("0A000", "the simulated node can't judge a COMMIT that is bound and not executed at once")
		}
	}
}

// executeCommit ends the transaction. answers are what the client gets before that.
func (s *series) executeCommit(m *message, answers []byte) (over bool, err error) {
	s.early.Store(true) // the client gets answers with the end of the commit, or with a FATAL error
	s.writing.Lock()
	s.out.writeMessages(answers)
	s.writing.Unlock()
	end, failed := []byte(nil), true
	p, _ := s.execute(m)
	if s.call = s.tap.Call(); s.call != nil {
		s.call.Statement.SQL, s.call.Runs = p.text, true
		s.txState.fillCall(s.call)
	}
	refused := s.before(s.call)
	switch {
	case s.endsSession(refused):
		return true, refused
	case refused != nil:
		end, err = errorResponse(refused), s.execOrFatal("rollback")
	default:
		end, failed, err = s.commit()
	}
	if err != nil {
		return true, err
	}
	s.begun, s.open = false, false
	s.endCall(end)
	s.txState.setStatus('I')
	if !failed {
		return false, s.reply(end)
	}
	if err := s.reply(end); err != nil {
		return true, err
	}
	if err := s.discard(); err != nil {
		return true, err
	}
	return true, s.conclude(nil)
}

// discard reads the client's messages up to Sync, as a server does after an error.
func (s *series) discard() error {
	if _, err := io.CopyN(io.Discard, s.up.r, s.unread); err != nil {
		return err
	}
	for {
		m, err := s.up.next()
		if err != nil {
			return err
		}
		if _, err := io.CopyN(io.Discard, s.up.r, m.more); err != nil {
			return err
		}
		switch {
		case m.kind == 'S', m.kind == 'H' && s.muted.Load() != nil:
			s.skipping = false
			return nil
		case m.kind == 'H':
			s.flushed()
			_ = s.flush() // an error stays with the writer
		}
	}
}
