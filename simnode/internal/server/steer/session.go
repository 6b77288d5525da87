package steer

import (
	"context"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// Session runs the control statements of one client, who must be a superuser. One goroutine uses it
// at a time.
type Session struct {
	*session.Session
	desk *Desk
	node int
	due  []Act // wait for the client to have its answer
}

// Open opens a session for a client of a node. ctx lives as long as the client's connection.
func (d *Desk) Open(ctx context.Context, node int, pid uint32, client session.Client) (*Session, error) {
	sessions, err := d.sessions()
	if err != nil {
		return nil, err
	}
	s := &Session{desk: d, node: node}
	if s.Session, err = sessions.Open(ctx, login(pid, client)); err != nil {
		return nil, err
	}
	s.Delegate(s.call)
	return s, nil
}

// call is the body of a function or a view.
func (s *Session) call(ctx context.Context, name, sent string) (string, error) {
	kind, number, _ := strings.Cut(name, ".")
	i, err := strconv.ParseUint(number, 10, 16)
	schema := s.desk.schema()
	s.desk.settle(ctx)
	switch {
	case err == nil && kind == "view" && int(i) < len(schema.Views):
		return schema.Views[i].json()
	case err != nil || kind != "call" || int(i) >= len(schema.Functions):
		return "", sqlerr.Unsupported("set_config in a statement that names the schema simnode")
	}
	f := &schema.Functions[i]
	args := f.read(sent, s.node)
	act := f.Plan(args)
	switch {
	case args.err != nil:
		return "", args.err
	case act.When == AtOnce && s.due == nil:
		return s.desk.do(ctx, act)
	}
	s.due = append(s.due, act)
	return "", nil
}

// Due reports whether acts wait for the client to have its answer.
func (s *Session) Due() bool { return s.due != nil }

// Conclude calls send, which gives the client its answer, and carries out the acts that have waited
// for that. hangUp closes the client's connection. Conclude returns early if ctx ends.
func (s *Session) Conclude(ctx context.Context, send, hangUp func()) {
	acts, d := s.due, s.desk
	s.due = nil
	settled := make(chan struct{})
	d.settled.Store(&settled)
	send()
	for _, act := range acts {
		if act.When == AfterHangUp {
			hangUp()
		}
	}
	do := func(ctx context.Context, act Act) {
		if _, err := act.Do(ctx); err != nil {
			d.failed(err)
		}
	}
	done := d.start(d.ctx, func(ctx context.Context) {
		defer close(settled)
		for _, act := range acts {
			if act.When == Meanwhile {
				d.start(d.ctx, func(ctx context.Context) { do(ctx, act) })
			} else {
				do(ctx, act)
			}
		}
	})
	select {
	case <-done:
	case <-ctx.Done():
	}
}
