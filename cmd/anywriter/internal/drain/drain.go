package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// applicationName names the drain's session, unless the data source name has an application_name.
const applicationName = "anywriter drain"

// Config describes a drain. Only Host and Wait may be zero.
type Config struct {
	Cluster cluster.Config
	// Host is the name of the node to drain. If it is empty, the primary is drained.
	Host string
	// Notice is how long the programs get to see the slot.
	Notice time.Duration
	// Wait bounds the wait for open transactions, which follows Notice.
	Wait time.Duration
	// Limit bounds the life of the slot. The checkpoint before it, during which the server still gets work, may take as long.
	Limit time.Duration
	// Timeout bounds the search for the server, the checks, and each later query but the checkpoint.
	Timeout time.Duration
	// Progress gets a line for each step. It is called by one goroutine at a time.
	Progress mesh.Progress
}

// Drain is a session that has the slot. It isn't safe for concurrent use.
type Drain struct {
	config Config
	server *mesh.Server
	// deadline is when Config.Limit ends.
	deadline time.Time
}

var (
	errInterrupted = errors.New("interrupted")
	errLimit       = errors.New("--limit has ended")
)

// Begin drains a server, and returns when its transactions have ended, or Config.Wait has. The caller must then
// call Hold. After an error the server isn't drained. Missing privileges are a *mesh.PrivilegeError.
func Begin(ctx context.Context, c Config) (*Drain, error) {
	d := &Drain{config: c}
	if err := d.connect(ctx); err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", causeOf(ctx, err))
	}
	if err := d.checkpoint(ctx); err != nil {
		d.server.Close()
		return nil, fmt.Errorf("nothing was drained, and the program didn't run: %w", causeOf(ctx, err))
	}
	if err := d.begin(ctx); err != nil {
		d.end()
		return nil, fmt.Errorf("the drain has ended, and the program didn't run: %w", causeOf(ctx, err))
	}
	return d, nil
}

// causeOf replaces the error of a step that an interrupt has cut short.
func causeOf(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errInterrupted
	}
	return err
}

// connect opens the drain's session, and checks that it can drain its server.
func (d *Drain) connect(ctx context.Context) error {
	a, err := findServer(ctx, d.config)
	if err != nil {
		return err
	}
	a.Conn = a.Conn.Copy()
	a.Conn.RuntimeParams["application_name"] = cmp.Or(a.Conn.RuntimeParams["application_name"], applicationName)
	ctx, cancel := context.WithTimeout(ctx, d.config.Timeout)
	defer cancel()
	d.server, err = mesh.Connect(ctx, a, d.config.Timeout)
	if unreachable, ok := errors.AsType[*mesh.UnreachableError](err); ok { // that error's text is meant for the mesh commands
		return fmt.Errorf("%s: %w", a.Name, unreachable.Err)
	} else if err != nil {
		return err
	}
	if err = check(ctx, d.server, d.config.Host == ""); err != nil {
		d.server.Close()
	}
	return err
}

// checkpoint leaves little to write for the checkpoint of the server's shutdown, during which calls wait.
func (d *Drain) checkpoint(ctx context.Context) error {
	d.config.Progress("waiting for a checkpoint on %s", d.server)
	ctx, cancel := context.WithTimeout(ctx, d.config.Limit)
	defer cancel()
	switch err := d.server.PgConn().Exec(ctx, "checkpoint").Close(); {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("the checkpoint on %s has taken longer than --limit (%v); run the command again, or raise that", d.server, d.config.Limit)
	case err != nil:
		return fmt.Errorf("%s: %w", d.server, err)
	default:
		return nil
	}
}

// begin creates the slot, and returns when the program may run.
func (d *Drain) begin(ctx context.Context) error {
	c := d.config
	d.deadline = time.Now().Add(c.Limit)
	err := d.step(ctx, func(ctx context.Context) error {
		return d.server.Exec(ctx, "select pg_create_physical_replication_slot($1, immediately_reserve => false, temporary => true)", engine.DrainSlot)
	})
	if err != nil {
		return err
	}
	c.Progress("%s is draining; waiting %v for the programs to notice", d.server, c.Notice)
	if err := mesh.Pause(ctx, c.Notice); err != nil {
		return err
	}
	if err := d.awaitTransactions(ctx); err != nil {
		return err
	}
	return d.checkSlot(ctx)
}

// step runs queries in the session that has the slot. The server's timer starts anew after each query, so step
// first sets it to the rest of the limit. An interrupt doesn't cut the queries short, because that would
// close the session, which end needs.
func (d *Drain) step(ctx context.Context, queries func(context.Context) error) error {
	rest := time.Until(d.deadline).Milliseconds()
	if rest <= 0 { // 0 would switch the timer off
		return errLimit
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.config.Timeout)
	defer cancel()
	if err := d.server.Exec(ctx, "select set_config('idle_session_timeout', $1, false)", fmt.Sprint(rest)); err != nil {
		return err
	}
	return queries(ctx)
}

// oldestTransactionsSQL selects the sessions with the five oldest transactions, which fit in a line of progress. With
// track_activities off, a transaction shows only by its ID or its snapshot.
const oldestTransactionsSQL = `select pid from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()
	and (xact_start is not null or backend_xid is not null or backend_xmin is not null) order by xact_start limit 5`

// awaitTransactions waits until no other client has a transaction. It only warns if Config.Wait ends first.
func (d *Drain) awaitTransactions(ctx context.Context) error {
	err := mesh.Await(ctx, d.config.Wait, d.config.Progress, func() (waitsFor string, err error) {
		err = d.step(ctx, func(ctx context.Context) error {
			sessions, err := d.server.DescribeSessions(ctx, oldestTransactionsSQL)
			if sessions != "" {
				waitsFor = "open transactions, the oldest in " + sessions
			}
			return err
		})
		return waitsFor, err
	})
	if timeout, ok := errors.AsType[*mesh.TimeoutError](err); ok {
		d.config.Progress("warning: --wait (%v) has ended, and a shutdown will cut the %s", d.config.Wait, timeout.WaitsFor)
		return nil
	}
	return err
}

// ownSlotSQL ends a query that has a row if the session has the slot.
const ownSlotSQL = " from pg_replication_slots where slot_name = '" + engine.DrainSlot + "' and active_pid = pg_backend_pid()"

// checkSlot fails if the session has lost the slot.
func (d *Drain) checkSlot(ctx context.Context) error {
	return d.step(ctx, func(ctx context.Context) error {
		hasSlot, err := mesh.Value[bool](ctx, d.server, "select count(*) > 0"+ownSlotSQL)
		if err == nil && !hasSlot {
			err = fmt.Errorf("%s has dropped the slot %s", d.server, engine.DrainSlot)
		}
		return err
	})
}

// Hold calls program, and ends the drain when that returns, or earlier when Config.Limit ends. It reports how the
// drain has ended as soon as it has. An interrupt is the program's to handle, and doesn't end the drain.
func (d *Drain) Hold(program func()) {
	running, exited := context.WithDeadline(context.Background(), d.deadline)
	var watcher sync.WaitGroup
	watcher.Go(func() { d.watch(running) }) // ends with the program at the latest
	defer watcher.Wait()
	defer exited()
	program()
}

// watch waits until the session or ctx ends, and then ends the drain.
func (d *Drain) watch(ctx context.Context) {
	err := d.server.PgConn().WaitForNotification(ctx) // the session listens on no channel
	hasSession := !d.server.PgConn().IsClosed()
	said, _ := errors.AsType[*pgconn.PgError](err)
	limitEnded := errors.Is(ctx.Err(), context.DeadlineExceeded) || said != nil && said.Code == sqlstate.IdleSessionTimeout
	dropped := d.end()
	switch {
	case limitEnded:
		d.config.Progress("warning: --limit (%v) has ended before %s stopped; it gets work again, and its shutdown may cut the calls that have waited",
			d.config.Limit, d.server)
	case !hasSession:
		d.config.Progress("the drain has ended with its session on %s: %v", d.server, err)
	case dropped:
		d.config.Progress("the drain has ended; %s hasn't stopped, and gets work again", d.server)
	}
}

// end closes the session. It first drops the slot, because the server notices a closed session only a moment later,
// and reports whether that has succeeded.
func (d *Drain) end() (dropped bool) {
	defer d.server.Close()
	if d.server.PgConn().IsClosed() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), d.config.Timeout)
	defer cancel()
	err := d.server.Exec(ctx, "select pg_drop_replication_slot(slot_name)"+ownSlotSQL)
	_, serverFailed := errors.AsType[*pgconn.PgError](err) // any error of the server drops the slot too
	if err != nil && !serverFailed && time.Now().Before(d.deadline) {
		d.config.Progress("warning: the slot wasn't dropped; it ends with its session, after --limit at the latest: %v", err)
	}
	return err == nil
}
