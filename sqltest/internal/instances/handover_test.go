package instances

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// busyProgram is an instance in the test's process. It holds a sql.Conn that has written, and always has
// open transactions.
type busyProgram struct {
	db   *sql.DB
	stop func()
}

const (
	// overlapSeconds is the length of a busyProgram's transactions. Two are open at a time.
	overlapSeconds = 1.2
	// emptyWriteSQL runs on the writer, and changes nothing.
	emptyWriteSQL = "with changed as (update counters set n = n where false) select inet_server_port()"
)

func startBusyProgram(t testing.TB, dsn string) *busyProgram {
	db := drivertest.OpenDSN(t, dsn)
	held, err := db.Conn(t.Context())
	require.NoError(t, err)
	_, err = held.ExecContext(t.Context(), emptyWriteSQL)
	require.NoError(t, err)
	running, cancel := context.WithCancel(t.Context())
	var loops sync.WaitGroup
	for range 2 {
		loops.Go(func() { // ends with stop
			for running.Err() == nil {
				if tx, err := db.BeginTx(running, nil); err == nil { // a handover may fail any step
					_, _ = tx.ExecContext(running, emptyWriteSQL)
					holdFor(t, overlapSeconds)
					_ = tx.Commit()
				}
			}
		})
		holdFor(t, overlapSeconds/2)
	}
	p := &busyProgram{db: db, stop: sync.OnceFunc(func() {
		cancel()
		loops.Wait()
		assert.NoError(t, held.Close())
	})}
	t.Cleanup(p.stop)
	return p
}

// awaitHandover makes calls with a short deadline until one writes on another server. It returns their errors.
func (p *busyProgram) awaitHandover(t testing.TB, from *server) (errs []error) {
	const deadline = 300 * time.Millisecond
	for began := time.Now(); time.Since(began) < settleTimeout; longtest.Elapse(t, 10*time.Millisecond) {
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		var port int
		err := p.db.QueryRowContext(ctx, emptyWriteSQL).Scan(&port)
		cancel()
		if err == nil && port != from.Port() {
			return errs
		} else if err != nil {
			errs = append(errs, err)
		}
	}
	require.FailNow(t, "the writes haven't moved", "%v", errs)
	return nil
}

func TestMeshHandoverBesideOpenTransactions(t *testing.T) {
	playAll(t, []scenario{{name: "errors name the cause", play: func(t testing.TB, f *fleet) {
		f.begin(t)
		p := startBusyProgram(t, f.job.DSN)
		setReadOnlyAtOnce(t, f.first)
		errs := p.awaitHandover(t, f.first)
		// On a busy machine, the deadline may also pass on the last call that the former writer takes, and on
		// the first that the new one takes.
		const maxLateCalls = 2
		waited := slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return !errors.Is(err, driver.ErrNoNode) })
		require.NotEmpty(t, waited, "no call has waited for the open transactions: %v", errs)
		assert.LessOrEqual(t, len(errs)-len(waited), maxLateCalls, "errors without a cause: %v", errs)
		for _, err := range errs {
			assert.ErrorIs(t, err, context.DeadlineExceeded)
		}
		for _, err := range waited {
			assert.ErrorContains(t, err, "the one writer: ")
		}
		writer := f.awaitWriter(t, f.second, f.third)
		assert.Regexp(t, "writer.*"+writer.Addr(), f.logged())
	}}})
}

func TestMeshReturnBesideARawConnection(t *testing.T) {
	playAll(t, []scenario{{name: "former writer gets nothing", keys: returnKeys, play: func(t testing.TB, f *fleet) {
		f.begin(t)
		f.leaveFirst(t)
		db := drivertest.OpenDSN(t, drivertest.Patient(f.job.DSN))
		held, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer held.Close()
		_, err = held.ExecContext(t.Context(), emptyWriteSQL)
		require.NoError(t, err)
		setWritable(t, f.first)
		f.awaitWriter(t, f.first)
		require.NoError(t, drivertest.WithPgx(t.(*testing.T), held, func(raw *pgx.Conn) error {
			var port int
			if raw.QueryRow(t.Context(), emptyWriteSQL).Scan(&port) == nil { // a refusal is safe too
				assert.Equal(t, f.first.Port(), port)
			}
			return nil
		}))
	}}})
}
