package relay

import (
	"context"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// AdminSQL answers one client's statements that name the schema simnode, which the server doesn't have.
type AdminSQL interface {
	// Claims reports whether a message is about such a statement. It must see every message.
	Claims(kind byte, body []byte) bool
	// Lead gives the other commands with which a claimed Query begins, and what follows them; "" if
	// there are none.
	Lead(query []byte) (lead, rest string)
	// Answer carries out any other claimed message in a session with that status. said is for the client,
	// also before an error, and is valid until the next call. rest is the end of a Query that is yet to run.
	Answer(ctx context.Context, kind byte, body []byte, status byte, superuser bool) (said []byte, rest string, err error)
	// Due reports whether the end of the exchange must go through Conclude.
	Due() bool
	// Conclude calls send, which gives the client its ReadyForQuery, and does what has waited for that.
	Conclude(ctx context.Context, send func() error) error
}

// answerAdminSQL lets AdminSQL answer a message, and changes the message into what the server must get in its
// place; that is nothing if its raw is nil. done is set if no more is to be prepared.
func (r *relayed) answerAdminSQL(m *message) (done bool, err error) {
	if !r.client.AdminSQL.Claims(m.kind, m.body()) {
		return false, nil
	}
	if m.more > textBytes {
		return true, r.refuse(m, sqlerr.New("54000", "a statement that names the schema simnode is limited to 1 MiB"))
	}
	if err := r.up.complete(m); err != nil {
		return true, err
	}
	if skipped, err := r.drain(); skipped || err != nil {
		*m = message{}
		return true, err
	}
	if m.kind == 'Q' {
		if lead, rest := r.client.AdminSQL.Lead(m.body()); lead != "" {
			return r.runLeadingCommands(m, lead, rest)
		}
	}
	var said []byte
	var rest string
	refusal := r.while(func(ctx context.Context) (err error) {
		said, rest, err = r.client.AdminSQL.Answer(ctx, m.kind, m.body(), r.txState.status, r.superuser.Load())
		return err
	})
	if r.muted.Load() != nil {
		return true, seam.ErrCut
	}
	r.writing.Lock()
	r.out.writeMessages(said)
	r.writing.Unlock()
	switch {
	case r.endsSession(refusal):
		return true, refusal
	case refusal != nil:
		return true, r.refuse(m, refusal)
	case rest != "":
		m.raw = encode(&pgproto3.Query{String: rest})
		return r.answerAdminSQL(m)
	case m.kind == 'Q': // the server says that it is ready
		m.kind, m.raw = 'S', encode(&pgproto3.Sync{})
	default:
		*m = message{}
	}
	return m.raw == nil, nil
}

// runLeadingCommands passes the commands before a control statement on as a Query of their own. Unless they
// fail, it then handles the rest as answerAdminSQL does.
func (r *relayed) runLeadingCommands(m *message, lead, rest string) (done bool, err error) {
	if r.unsynced || stmtclass.Classify(lead).CopyIn {
		return true, r.refuse(m, sqlerr.New("0A000", "a statement that names the schema simnode needs a query string of its own here"))
	}
	if failed, err := r.runPart(m, lead); failed || err != nil {
		return err != nil, err
	}
	m.raw = encode(&pgproto3.Query{String: rest})
	return r.answerAdminSQL(m)
}

// runPart passes the beginning of the Query m on as a Query of its own, whose ReadyForQuery the client
// doesn't get. If that part fails, m becomes a Sync.
func (r *relayed) runPart(m *message, part string) (failed bool, err error) {
	nested := r.interim.Swap(true)
	r.sentError.Store(false)
	if err = r.request(&message{kind: 'Q', raw: encode(&pgproto3.Query{String: part})}); err == nil {
		_, err = r.drain()
	}
	r.interim.Store(nested)
	switch {
	case err != nil:
		return true, err
	case r.muted.Load() != nil:
		return true, seam.ErrCut
	case r.sentError.Load():
		m.kind, m.raw = 'S', encode(&pgproto3.Sync{})
		return true, nil
	}
	return false, nil
}

// suppresses reports whether the client doesn't get a message of this kind, and notes an error for runPart.
func (r *relayed) suppresses(kind byte) bool {
	if kind == 'E' {
		r.sentError.Store(true)
	}
	return kind == 'Z' && r.interim.Load()
}

// concludeAdminSQL carries out the faults that wait for the end of an exchange, if m has ended one.
func (r *relayed) concludeAdminSQL(m *message) error {
	if m.raw == nil || r.unsynced || !r.client.AdminSQL.Due() {
		return nil
	}
	return r.client.AdminSQL.Conclude(r.ctx, func() error {
		_, err := r.drain()
		return err
	})
}

// noteRole follows the setting is_superuser, which the server reports.
func (r *relayed) noteRole(m *message) {
	if name, rest := text(m.body()); name == "is_superuser" {
		r.superuser.Store(string(rest) == "on\x00")
	}
}
