package session

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/notify"
)

// listener has the channels of LISTEN. A transaction's changes of them count from its commit.
// Outside a commit, subscription is nil exactly if there is no channel.
type listener struct {
	db     *database
	tracer *tracer
	wake   func() // Startup.Wake

	subscription *notify.Listener
	pending      []listenAction
}

// listenAction is a LISTEN or UNLISTEN that isn't committed yet.
type listenAction struct {
	channel string // "" means all of them, for UNLISTEN
	on      bool
}

func (l *listener) mark() int { return len(l.pending) }

func (l *listener) rollbackTo(mark int) { l.pending = l.pending[:mark] }

func (l *listener) wakeSession() {
	if l.wake != nil {
		l.wake()
	}
}

// listen is LISTEN and UNLISTEN.
func (l *listener) listen(channel string, on bool) {
	l.pending = append(l.pending, listenAction{channel, on})
	l.tracer.log.Hold(access.Channel(l.db.oid, channel), hook.Read)
}

// channels is pg_listening_channels().
func (l *listener) channels() []string {
	if l.subscription == nil {
		return nil
	}
	return l.subscription.Channels()
}

// channelsAfter gives the channels once the transaction has committed.
func (l *listener) channelsAfter(before []string) []string {
	after := slices.Clone(before)
	for _, a := range l.pending {
		switch {
		case a.channel == "":
			after = nil
		case !a.on:
			after = slices.DeleteFunc(after, func(c string) bool { return c == a.channel })
		case !slices.Contains(after, a.channel):
			after = append(after, a.channel)
		}
	}
	return after
}

// prepareCommit begins to listen to what the transaction asked for, before it commits, so that no
// notification is missed, its own among them. The caller passes the outcome to the
// function that it returns.
func (l *listener) prepareCommit() func(committed bool) {
	if len(l.pending) == 0 {
		return func(bool) {}
	}
	if l.subscription == nil {
		l.subscription = l.db.cfg.Node.Notices().Join(l.db.oid, l.wakeSession)
	}
	l.noteChannels()
	before := l.subscription.Channels()
	after := l.channelsAfter(before)
	l.subscription.Listen(append(slices.Clone(before), after...))
	return func(committed bool) {
		if !committed {
			after = before
		}
		l.subscription.Listen(after)
		if len(after) == 0 {
			l.unlistenAll()
		}
	}
}

func (l *listener) unlistenAll() {
	if l.subscription != nil {
		l.noteChannels()
		l.subscription.Leave()
		l.subscription = nil
	}
}

// noteChannels notes the channels that the session listens to: any statement may bring their
// notifications.
func (l *listener) noteChannels() {
	for _, channel := range l.channels() {
		l.tracer.log.Note(access.Channel(l.db.oid, channel), hook.Read)
	}
}

// take implements Session.Notifications. There must be a subscription.
func (l *listener) take(ctx context.Context) ([]notify.Notification, error) {
	got, err := l.subscription.Take()
	if err != nil {
		return nil, err
	}
	channels := l.subscription.Channels()
	var newest txlog.LSN
	got = slices.DeleteFunc(got, func(n notify.Notification) bool {
		newest = max(newest, n.LSN)
		return !slices.Contains(channels, n.Channel)
	})
	if len(got) == 0 {
		return nil, nil
	}
	if err := l.db.cfg.Node.WaitStable(ctx, newest); err != nil {
		l.subscription.Return(got)
		return nil, err
	}
	return got, nil
}
