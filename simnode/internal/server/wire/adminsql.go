package wire

import (
	"bytes"
	"context"
	"regexp"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/adminsql"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
)

// adminSQL takes the messages about control statements away from a client's session, before the
// seam sees them, and lets a session of package adminsql answer. It implements relay.AdminSQL.
type adminSQL struct {
	client *conn

	// The rest is nil until the first control statement.
	sess  *adminsql.Session
	aside *conn // decodes messages for sess, and encodes its answers to said
	said  *bytes.Buffer
	names map[target]string // has the texts of the statements and portals that are sess's
}

// target is a prepared statement (S) or a portal (P).
type target struct {
	kind byte
	name string
}

// cut cuts a zero-terminated string off.
func cut(data []byte) (first, rest []byte) {
	first, rest, _ = bytes.Cut(data, []byte{0})
	return first, rest
}

// Claims implements relay.AdminSQL.
func (s *adminSQL) Claims(kind byte, data []byte) bool {
	if s.client.cfg.AdminSQL == nil || s.names == nil && kind != 'Q' && kind != 'P' {
		return false
	}
	first, rest := cut(data)
	second, _ := cut(rest)
	switch kind {
	case 'Q':
		_, deallocates := s.deallocated(first)
		return deallocates || s.controls(first)
	case 'P':
		delete(s.names, target{'S', string(first)})
		return s.controls(second)
	case 'B':
		delete(s.names, target{'P', string(first)})
		return s.names[target{'S', string(second)}] != ""
	case 'E':
		return s.names[target{'P', string(first)}] != ""
	case 'D', 'C':
		return len(first) > 0 && s.names[target{first[0], string(first[1:])}] != ""
	}
	return false
}

func (s *adminSQL) controls(sql []byte) bool {
	if !adminsql.Mentions(sql) {
		return false
	}
	_, control, rest := s.client.cfg.AdminSQL.Split(string(sql))
	return control || rest != ""
}

var deallocate = regexp.MustCompile(`(?i)^\s*deallocate\s+(?:prepare\s+)?"?([^\s";]+)"?[\s;]*$`)

// deallocated gives the control statement that a text deallocates, as PHP does after each use.
func (s *adminSQL) deallocated(sql []byte) (statement target, ok bool) {
	if len(s.names) == 0 {
		return target{}, false
	}
	if found := deallocate.FindSubmatch(sql); found != nil {
		statement = target{'S', string(found[1])}
	}
	return statement, s.names[statement] != ""
}

// Lead implements relay.AdminSQL.
func (s *adminSQL) Lead(query []byte) (lead, rest string) {
	sql, _ := cut(query)
	lead, control, rest := s.client.cfg.AdminSQL.Split(string(sql))
	if control || rest == "" {
		return "", ""
	}
	return lead, rest
}

// Answer implements relay.AdminSQL.
func (s *adminSQL) Answer(ctx context.Context, kind byte, data []byte, status byte, superuser bool) (said []byte, rest string, err error) {
	sql, began := s.textOf(kind, data), time.Now()
	defer func() {
		if kind == 'Q' || kind == 'E' || err != nil { // as on the seam, another message counts only if it fails
			s.report(sql, err, time.Since(began))
		}
	}()
	switch {
	case kind != 'C' && status == 'E':
		return nil, "", txblock.Aborted()
	case kind != 'C' && !superuser:
		return nil, "", adminsql.Denied()
	}
	if err := s.open(); err != nil {
		return nil, "", err
	}
	if kind == 'B' && status == 'I' && bytes.HasPrefix(data, []byte{0}) {
		_ = s.sess.Sync(ctx) // it only ends the transaction of the last statement
	}
	s.said.Reset()
	s.aside.ctx, s.aside.out.tag = ctx, ""
	rest, err = s.carryOut(kind, data, sql)
	_ = s.aside.out.flush() // to a buffer
	if err != nil {
		err = explained(asError(err))
	}
	return s.said.Bytes(), rest, err
}

// textOf returns the control statements that a claimed message is about.
func (s *adminSQL) textOf(kind byte, data []byte) string {
	first, rest := cut(data)
	second, _ := cut(rest)
	switch kind {
	case 'Q':
		control, _, _ := s.client.cfg.AdminSQL.Split(string(first))
		return control
	case 'P':
		return string(second)
	case 'B':
		return s.names[target{'S', string(second)}]
	case 'E':
		return s.names[target{'P', string(first)}]
	default:
		return s.names[target{first[0], string(first[1:])}]
	}
}

// report tells the handler's Watcher how a control statement has ended.
func (s *adminSQL) report(sql string, err error, spent time.Duration) {
	var result hook.Result
	if err == nil {
		result.Tag = s.aside.out.tag
	} else {
		e := asError(err)
		result.Code, result.Message = e.Code, e.Message
	}
	c := s.client
	who := hook.Session{Node: c.cfg.Node, PID: c.server.infoOf(c).PID}
	c.cfg.AdminSQL.Report(hook.Statement{Session: who, SQL: sql}, result, spent)
}

func (s *adminSQL) open() error {
	if s.sess != nil {
		return nil
	}
	c, said := s.client, new(bytes.Buffer)
	out := &output{w: said, beforeWrite: func() error { return nil }}
	sess, err := c.cfg.AdminSQL.Open(c.intr.base, c.cfg.Node, c.server.infoOf(c).PID, out)
	if err == nil {
		s.sess, s.said, s.names = sess, said, map[target]string{}
		s.aside = &conn{cfg: c.cfg, sess: sess.Session, out: out}
	}
	return err
}

// carryOut handles a claimed message. sql is its textOf.
func (s *adminSQL) carryOut(kind byte, data []byte, sql string) (rest string, err error) {
	defer func() {
		if p := recover(); p != nil { // as guarded, which a relayed client doesn't pass
			s.sess.Fail()
			err = sqlerr.New("XX000", "internal error: %v", p)
		}
	}()
	first, _ := cut(data)
	name := string(first)
	switch kind {
	case 'Q':
		if statement, ok := s.deallocated(first); ok {
			delete(s.names, statement)
		}
		_, _, rest := s.client.cfg.AdminSQL.Split(name)
		return rest, s.sess.Query(s.aside.ctx, sql, s.aside.out)
	case 'P':
		s.sess.CloseStatement(name) // DEALLOCATE ALL goes to the client's own session
		if err = s.aside.parse(data); err == nil {
			s.names[target{'S', name}] = sql
		}
	case 'B':
		s.sess.ClosePortal(name)
		if err = s.aside.bind(data); err == nil {
			s.names[target{'P', name}] = sql
		}
	case 'D':
		err = s.aside.describe(data)
	case 'E':
		err = s.aside.execute(data)
	default:
		delete(s.names, target{name[0], name[1:]})
		err = s.aside.closeTarget(data)
	}
	return "", err
}

// explained fits an error of the private engine to what the client has written.
func explained(e *sqlerr.Error) *sqlerr.Error {
	told := *e
	told.Where = "" // the bodies of the functions say nothing
	if e.Code == "42P01" && !strings.Contains(e.Message, "simnode.") {
		told.Hint = "A statement that names the schema simnode sees none of the database's own tables."
	}
	return &told
}

// Due implements relay.AdminSQL.
func (s *adminSQL) Due() bool { return s.sess != nil && s.sess.Due() }

// Conclude implements relay.AdminSQL.
func (s *adminSQL) Conclude(ctx context.Context, send func() error) (err error) {
	nc := s.client.nc
	s.sess.Conclude(ctx, func() {
		err = send()
		if inMemory, ok := nc.(interface{ AwaitRead(time.Duration) }); ok { // a socket's bytes have left the node
			inMemory.AwaitRead(time.Second)
		}
	}, func() { _ = nc.Close() })
	return err
}

func (s *adminSQL) close() {
	if s.sess != nil {
		s.sess.Close()
	}
}

// answerAdminSQL carries out a message that adminSQL claims. An error fails the client's own transaction.
func (c *conn) answerAdminSQL(kind byte, data []byte) error {
	if kind == 'Q' {
		if lead, rest := c.adminSQL.Lead(data); lead != "" {
			return c.runLeadingCommands(lead, rest)
		}
	}
	said, rest, err := c.adminSQL.Answer(c.ctx, kind, data, c.sess.Status(), c.mayControl())
	c.out.buf = append(c.out.buf, said...)
	if err == nil && rest != "" {
		return c.dispatch('Q', append([]byte(rest), 0))
	}
	if err != nil {
		c.sess.Fail()
	}
	if kind != 'Q' && err != nil {
		c.skipping, c.errorPending = true, true
	}
	if err := c.report(err); err != nil || kind != 'Q' {
		return err
	}
	return c.ready()
}

// runLeadingCommands carries out the commands before a control statement as a Query of their own, and goes on
// with the rest unless they fail.
func (c *conn) runLeadingCommands(lead, rest string) error {
	c.beginCall('Q')
	c.noteSQL(lead)
	failure := c.sess.Query(c.ctx, lead, c.out)
	if err := c.report(failure); err != nil {
		return err
	}
	if failure != nil || c.out.muted != nil {
		return c.ready()
	}
	c.tap.Idle(c.sess.Status())
	return c.dispatch('Q', append([]byte(rest), 0))
}
