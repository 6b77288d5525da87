package replication

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Patience is how long a standby may take to confirm a commit. A healthy one takes milliseconds.
const Patience = 2 * time.Second

const (
	isSynchronousSQL = "select pg_catalog.current_setting('synchronous_standby_names') <> '' and not pg_catalog.pg_is_in_recovery()"

	// sampleSQL returns a sample. Without pg_read_all_stats, a role sees only the names of the standbys,
	// and the waits of its own sessions.
	sampleSQL = `select pg_catalog.json_build_object(
	'names', pg_catalog.current_setting('synchronous_standby_names'),
	'waits', level not in ('off', 'local'),
	'seesStandbys', pg_catalog.pg_has_role('pg_read_all_stats', 'usage'),
	'flushed', (pg_catalog.pg_current_wal_flush_lsn() - '0/0')::pg_catalog.int8,
	'waiters', array(select pg_catalog.concat(pid, ' ', query_start) from pg_catalog.pg_stat_activity where wait_event = 'SyncRep'),
	'standbys', array(select pg_catalog.json_build_object('name', application_name, 'state', sync_state, 'confirmed',
		(case level when 'remote_write' then write_lsn when 'remote_apply' then replay_lsn else flush_lsn end - '0/0')::pg_catalog.int8)
		from pg_catalog.pg_stat_replication))
	from pg_catalog.current_setting('synchronous_commit') level`

	// markSQL returns a position just before a commit record, so that even an idle server's standbys have
	// something to confirm. Its transaction changes nothing, and doesn't wait for them.
	markSQL = "select (pg_catalog.pg_current_wal_insert_lsn() - '0/0')::pg_catalog.int8 " +
		"from pg_catalog.txid_current(), pg_catalog.set_config('synchronous_commit', 'local', true)"
)

// sample is a primary's synchronous replication at one moment.
type sample struct {
	// Names is synchronous_standby_names.
	Names string
	// Waits is set if this client's commits wait for the standbys.
	Waits bool
	// SeesStandbys is set if the role may see the standbys' states and positions.
	SeesStandbys bool
	Flushed      int64
	// Waiters identifies the commits that are waiting for a standby.
	Waiters  []string
	Standbys []standby
}

type standby struct {
	Name, State string
	Confirmed   int64
}

// standbyCount matches the number in "2 (a, b)", "FIRST 2 (a, b)" and "ANY 2 (a, b)".
var standbyCount = regexp.MustCompile(`(?i)^\s*(?:first|any)?\s*(\d+)\s*\(`)

// needed returns how many standbys must confirm a commit.
func (s sample) needed() int {
	if match := standbyCount.FindStringSubmatch(s.Names); match != nil {
		n, _ := strconv.Atoi(match[1]) // the server has checked the number
		return n
	}
	return 1
}

// standbyName matches an entry of the list, with or without quotes.
var standbyName = regexp.MustCompile(`"(?:[^"]|"")*"|[^\s,()"]+`)

// lists reports whether synchronous_standby_names has a name. The server ignores case, even in quotes.
func (s sample) lists(name string) bool {
	return slices.ContainsFunc(standbyName.FindAllString(standbyCount.ReplaceAllString(s.Names, ""), -1), func(entry string) bool {
		if entry[0] == '"' {
			entry = strings.ReplaceAll(entry[1:len(entry)-1], `""`, `"`)
		}
		return entry == "*" || strings.EqualFold(entry, name)
	})
}

// synchronous returns the standbys whose confirmations count. If the role can't see that, it returns
// those whose names are in the list.
func (s sample) synchronous() []standby {
	return slices.DeleteFunc(slices.Clone(s.Standbys), func(b standby) bool {
		if s.SeesStandbys {
			return b.State != "sync" && b.State != "quorum"
		}
		return !s.lists(b.Name)
	})
}

// round follows the commits of one sample until the standbys have confirmed them.
type round struct {
	began   time.Time
	waiters []string
	// mark is the result of markSQL, or 0. flushedAt is when the primary had flushed that commit.
	mark      int64
	flushedAt time.Time
}

// step returns how long the round's slowest commit has waited, and whether all have ended. late has the
// names of the standbys that are known to hold them up.
func (r *round) step(s sample, now time.Time) (waited time.Duration, late []string, done bool) {
	done = true
	if r.mark > 0 {
		if r.flushedAt.IsZero() && s.Flushed > r.mark {
			r.flushedAt = now
		}
		standbys := s.synchronous()
		for _, b := range standbys {
			if b.Confirmed <= r.mark {
				late = append(late, b.Name)
			}
		}
		done = len(standbys)-len(late) >= s.needed()
		if !done && !r.flushedAt.IsZero() {
			waited = now.Sub(r.flushedAt)
		}
	}
	if slices.ContainsFunc(r.waiters, func(w string) bool { return slices.Contains(s.Waiters, w) }) {
		return now.Sub(r.began), late, false
	}
	return waited, late, done
}

// CommitWatcher finds commits that wait for a synchronous standby. That takes several looks, at least
// [Patience] apart. The zero value is ready, and it is safe for concurrent use.
type CommitWatcher struct {
	// rounds has a round for each address whose commits are being followed.
	rounds sync.Map
}

// Look asks each server that gets writes once. undecided has those on which a commit is still under way.
func (w *CommitWatcher) Look(ctx context.Context, query Query, c Cluster) (f Findings, undecided []string) {
	for _, server := range c.Servers {
		if !server.GetsWrites {
			continue
		}
		switch decided, err := w.lookAt(ctx, query, c, server.Addr, &f); {
		case err != nil:
			f.unchecked(server.Addr, commitsSubject, err)
		case !decided:
			undecided = append(undecided, server.Addr)
		}
	}
	return f, undecided
}

// Await looks until all servers are decided, or ctx ends.
func (w *CommitWatcher) Await(ctx context.Context, query Query, c Cluster) (all Findings) {
	const pause = 50 * time.Millisecond // too short for a person to notice
	for {
		f, undecided := w.Look(ctx, query, c)
		all.Problems, all.Warnings = append(all.Problems, f.Problems...), append(all.Warnings, f.Warnings...)
		if len(undecided) == 0 {
			return all
		}
		c.Servers = slices.DeleteFunc(slices.Clone(c.Servers), func(s Server) bool { return !slices.Contains(undecided, s.Addr) })
		select {
		case <-ctx.Done(): // the next look reports that
		case <-time.After(pause):
		}
	}
}

const (
	commitsSubject = "Whether commits wait for a synchronous standby"
	standbyRemedy  = "Bring the standby back, or take it out of synchronous_standby_names, through your failover manager if there is one."
)

func (w *CommitWatcher) lookAt(ctx context.Context, query Query, c Cluster, addr string, f *Findings) (decided bool, err error) {
	var isSynchronous bool
	if err := query(ctx, addr, isSynchronousSQL, &isSynchronous); err != nil || !isSynchronous {
		return true, err
	}
	var s sample
	if err := query(ctx, addr, sampleSQL, &s); err != nil {
		return true, err
	}
	if has := len(s.synchronous()); s.Waits && has < s.needed() {
		f.problem(addr, fmt.Sprintf("Commits wait for a synchronous standby: the server needs %d, and has %d.", s.needed(), has), standbyRemedy)
		return true, nil
	}
	r, err := w.takeRound(ctx, query, addr, s)
	if err != nil {
		return true, err
	}
	waited, late, done := r.step(s, time.Now())
	if !done {
		w.rounds.Store(addr, r)
	}
	switch {
	case waited >= Patience && len(late) > 0:
		f.problem(addr, fmt.Sprintf("Commits wait for a synchronous standby: %s hasn't confirmed a commit within %v.", strings.Join(late, ", "), Patience), standbyRemedy)
	case waited >= Patience:
		f.problem(addr, fmt.Sprintf("Commits wait for a synchronous standby: one has waited for more than %v.", Patience), standbyRemedy)
	case !done:
		return false, ctx.Err()
	case s.Waits && !s.SeesStandbys:
		judgeUnseen(s, c, addr, f)
	}
	return true, nil
}

// takeRound returns a server's current round, or begins one with a sample.
func (w *CommitWatcher) takeRound(ctx context.Context, query Query, addr string, s sample) (round, error) {
	if r, ok := w.rounds.LoadAndDelete(addr); ok {
		return r.(round), nil
	}
	r := round{began: time.Now(), waiters: s.Waiters}
	if !s.Waits || !s.SeesStandbys {
		return r, nil
	}
	err := query(ctx, addr, markSQL, &r.mark)
	return r, err
}

// judgeUnseen is for a role that can't see the standbys' positions, and has no commit that waits.
func judgeUnseen(s sample, c Cluster, addr string, f *Findings) {
	answering := len(slices.DeleteFunc(slices.Clone(c.Servers), func(s Server) bool { return !s.IsReadOnly }))
	if spare := len(s.synchronous()) - s.needed(); len(c.Silent) > spare && answering < s.needed() {
		what := fmt.Sprintf("Commits probably wait for a synchronous standby: the server needs %d, and %s doesn't answer.", s.needed(), strings.Join(c.Silent, ", "))
		f.Problems = append(f.Problems, Finding{Node: addr, What: what, Remedy: standbyRemedy, isGuess: true})
		return
	}
	f.warn(addr, commitsSubject+" couldn't be checked: this role sees only its own sessions, and none of them waits now.",
		"Run the command with a role that has pg_read_all_stats or pg_monitor.")
}
