package mesh

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/internal/lsn"
)

// Progress prints one line about a command's progress. The line may quote a server.
type Progress func(format string, args ...any)

const (
	// A wait polls quickly at first, because writes may wait too, and then slows down to spare the servers.
	firstPoll, slowestPoll = time.Millisecond, 50 * time.Millisecond
	// quietFor is how long a wait lasts before it prints a line of progress, and the least time between two lines.
	quietFor = time.Second
)

// TimeoutError says what a command was still waiting for when its time ended.
type TimeoutError struct{ WaitsFor string }

// Error returns a clause without its subject.
func (e *TimeoutError) Error() string { return "gave up waiting for " + e.WaitsFor }

// Await calls poll until it returns "" or an error. Any other result says what it waits for, and is printed as progress.
// After timeout, Await returns a *TimeoutError.
func Await(ctx context.Context, timeout time.Duration, progress Progress, poll func() (waitsFor string, err error)) error {
	began := time.Now()
	printed, printedAt := "", began
	for pause := firstPoll; ; pause = min(pause*3/2, slowestPoll) {
		waitsFor, err := poll()
		switch {
		case err != nil || waitsFor == "":
			return err
		case time.Since(began) >= timeout:
			return &TimeoutError{waitsFor}
		case waitsFor != printed && time.Since(printedAt) >= quietFor:
			progress("waiting for %s", waitsFor)
			printed, printedAt = waitsFor, time.Now()
		}
		if err := Pause(ctx, pause); err != nil {
			return err
		}
	}
}

// Pause lets some time pass, unless ctx ends first.
func Pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// Mark writes a marker into the server's log, and returns its position. The marker changes no table, and subscribers
// ignore it. Its commit flushes all earlier commits, including those that the server has applied as a subscriber.
func (s *Server) Mark(ctx context.Context) (uint64, error) {
	position, err := Value[string](ctx, s, "select pg_logical_emit_message(true, 'anywriter', '')::text")
	return lsn.Parse(position), err
}

// CatchUp returns when the readers have applied all that the server has committed so far. Its *TimeoutError
// names those that haven't.
func (s *Server) CatchUp(ctx context.Context, readers []*Server, timeout time.Duration, progress Progress) (marker uint64, err error) {
	if marker, err = s.Mark(ctx); err != nil {
		return 0, err
	}
	readers = slices.Clone(readers)
	return marker, Await(ctx, timeout, progress, func() (string, error) {
		if err := s.Refresh(ctx); err != nil {
			return "", err
		}
		readers = slices.DeleteFunc(readers, func(r *Server) bool { return r.hasConfirmed(s, marker) })
		return s.requestConfirmations(ctx, readers)
	})
}

func (s *Server) hasConfirmed(provider *Server, position uint64) bool {
	return !slices.ContainsFunc(s.SubscriptionsTo(provider), func(sub Subscription) bool {
		return provider.Report.Slots[sub.Slot].Confirmed < position
	})
}

// requestConfirmations writes markers so that lagging readers confirm their position at once, and says what they must
// still do. Otherwise a reader takes up to a second: it confirms only what it has flushed, and only when its provider
// sends something.
func (s *Server) requestConfirmations(ctx context.Context, readers []*Server) (waitsFor string, err error) {
	var waits []string
	anyIsConnected := false
	for _, r := range readers {
		if slices.ContainsFunc(r.SubscriptionsTo(s), func(sub Subscription) bool { return !s.Report.Slots[sub.Slot].Active }) {
			waits = append(waits, fmt.Sprintf("the subscription of %s to %s to connect (the log of %[1]s has the cause)", r.Name, s.Name))
			continue
		}
		anyIsConnected = true
		waits = append(waits, fmt.Sprintf("%s to apply the commits of %s", r.Name, s.Name))
		if _, err := r.Mark(ctx); err != nil {
			return "", err
		}
	}
	if anyIsConnected {
		_, err = s.Mark(ctx)
	}
	return strings.Join(waits, ", and for "), err
}

// DescribeSessions names some sessions for a person who may have to end them. It leaves out their
// queries, which can hold secrets. pids is a query for their process IDs.
func (s *Server) DescribeSessions(ctx context.Context, pids string, args ...any) (string, error) {
	return Value[string](ctx, s, `select coalesce(string_agg(format('process %s (%s)', pid, concat_ws(', ', 'role ' || usename, nullif(application_name, ''),
		host(client_addr), nullif(backend_type, 'client backend'), 'since ' || to_char(xact_start, 'HH24:MI:SS "UTC"'))), ', ' order by pid), '')
		from pg_stat_activity where pid in (`+pids+`)`, args...)
}
