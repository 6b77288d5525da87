package session

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/notify"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// listening is what a transaction does to the session's channels: it counts from the
// commit.
type listening struct {
	channel string // "" means all of them, for UNLISTEN
	on      bool
}

const (
	maxChannelBytes = 63
	maxPayloadBytes = 7999
)

// notify is NOTIFY and pg_notify().
func (s *Session) notify(channel, payload string) error {
	switch {
	case s.cfg.ReadOnly != nil && s.cfg.ReadOnly():
		return sqlerr.New("25006", "cannot execute NOTIFY on a read-only node")
	case channel == "":
		return sqlerr.New("22023", "channel name cannot be empty")
	case len(channel) > maxChannelBytes:
		return sqlerr.New("22023", "channel name too long")
	case len(payload) > maxPayloadBytes:
		return sqlerr.New("22023", "payload string too long")
	}
	s.data().Notify(notify.Notification{Channel: channel, Payload: payload, PID: s.start.PID})
	return s.env.Memory.Write(int64(len(channel)+len(payload)) + notificationBytes)
}

// listen is LISTEN and UNLISTEN.
func (s *Session) listen(channel string, on bool) {
	s.tx.listening = append(s.tx.listening, listening{channel, on})
	s.detail.log.Hold(access.Channel(s.database, channel), hook.Read)
}

// channelsAfter gives the channels once the transaction has committed.
func (s *Session) channelsAfter(before []string) []string {
	after := slices.Clone(before)
	for _, l := range s.tx.listening {
		switch {
		case l.channel == "":
			after = nil
		case !l.on:
			after = slices.DeleteFunc(after, func(c string) bool { return c == l.channel })
		case !slices.Contains(after, l.channel):
			after = append(after, l.channel)
		}
	}
	return after
}

// tune begins to listen to what the transaction asked for, before it commits, so that no
// notification is missed, its own among them. The function that it returns settles the
// matter when the outcome is there.
func (s *Session) tune() func(committed bool) {
	if len(s.tx.listening) == 0 {
		return func(bool) {}
	}
	if s.listener == nil {
		s.listener = s.cfg.Node.Notices().Join(s.database, s.wake)
	}
	s.noteChannels()
	before := s.listener.Channels()
	after := s.channelsAfter(before)
	s.listener.Listen(append(slices.Clone(before), after...))
	return func(committed bool) {
		if !committed {
			after = before
		}
		s.listener.Listen(after)
		if len(after) == 0 {
			s.stopListening()
		}
	}
}

func (s *Session) wake() {
	if s.start.Wake != nil {
		s.start.Wake()
	}
}

func (s *Session) stopListening() {
	if s.listener != nil {
		s.noteChannels()
		s.listener.Leave()
		s.listener = nil
	}
}

// Listening reports whether notifications may come while the client is silent.
func (s *Session) Listening() bool { return s.listener != nil }

// Notifications gives those that the client may hear of now: none inside a transaction. It
// waits until no node can serve anything older than they tell of; after an error they come
// with the next call.
func (s *Session) Notifications(ctx context.Context) ([]notify.Notification, error) {
	if s.listener == nil || s.Status() != 'I' {
		return nil, nil
	}
	got, err := s.listener.Take()
	if err != nil {
		return nil, err
	}
	channels := s.listener.Channels()
	var newest txlog.LSN
	got = slices.DeleteFunc(got, func(n notify.Notification) bool {
		newest = max(newest, n.LSN)
		return !slices.Contains(channels, n.Channel)
	})
	if len(got) == 0 {
		return nil, nil
	}
	if err := s.cfg.Node.WaitStable(ctx, newest); err != nil {
		s.listener.Return(got)
		return nil, err
	}
	return got, nil
}

// listeningChannels is pg_listening_channels().
func (s *Session) listeningChannels() []string {
	if s.listener == nil {
		return nil
	}
	return s.listener.Channels()
}

// notifyCommand carries out LISTEN, UNLISTEN and NOTIFY.
func (s *Session) notifyCommand(node ast.Utility) error {
	switch node := node.(type) {
	case *ast.Listen:
		s.listen(node.Channel, true)
	case *ast.Unlisten:
		s.listen(node.Channel, false)
	case *ast.Notify:
		return s.notify(node.Channel, node.Payload)
	}
	return nil
}

// notificationBytes is about what a transaction keeps for a notification beside its texts.
const notificationBytes = 200
