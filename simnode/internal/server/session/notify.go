package session

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/notify"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

const (
	maxChannelBytes = 63
	maxPayloadBytes = 7999
)

// notify is NOTIFY and pg_notify().
func (s *Session) notify(channel, payload string) error {
	switch {
	case s.cfg.readOnly():
		return sqlerr.New("25006", "cannot execute NOTIFY on a read-only node")
	case channel == "":
		return sqlerr.New("22023", "channel name cannot be empty")
	case len(channel) > maxChannelBytes:
		return sqlerr.New("22023", "channel name too long")
	case len(payload) > maxPayloadBytes:
		return sqlerr.New("22023", "payload string too long")
	}
	s.tx.txn().Notify(notify.Notification{Channel: channel, Payload: payload, PID: s.start.PID})
	return s.env.Memory.Write(int64(len(channel)+len(payload)) + notificationBytes)
}

// Listening reports whether notifications may come while the client is silent.
func (s *Session) Listening() bool { return s.listener.subscription != nil }

// Notifications gives those that the client may hear of now: none inside a transaction. It
// waits until no node can serve anything older than they tell of; after an error they come
// with the next call.
func (s *Session) Notifications(ctx context.Context) ([]notify.Notification, error) {
	if !s.Listening() || s.Status() != 'I' {
		return nil, nil
	}
	return s.listener.take(ctx)
}

// notifyCommand carries out LISTEN, UNLISTEN and NOTIFY.
func (s *Session) notifyCommand(node ast.Utility) error {
	switch node := node.(type) {
	case *ast.Listen:
		s.listener.listen(node.Channel, true)
	case *ast.Unlisten:
		s.listener.listen(node.Channel, false)
	case *ast.Notify:
		return s.notify(node.Channel, node.Payload)
	}
	return nil
}

// notificationBytes is about what a transaction keeps for a notification beside its texts.
const notificationBytes = 200
