package multimaster

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/driver"
)

// BenchmarkHotRow has the workers of two programs increment one row. pgx uses only the first node of the list.
// A hot row is slow with any driver.
//
//	ANYWRITER_MULTIMASTER_BIN=… go test ./sqltest/internal/multimaster -run '^$' -bench HotRow -benchtime 300x -count 3
func BenchmarkHotRow(b *testing.B) {
	_, n := startReal(b)
	n.exec(b, "create table counter (id int primary key, n int)", "insert into counter values (1, 0)", "grant all on counter to app")
	open := func(t testing.TB, n nodes) *sql.DB { return n.open(t) }
	spread := func(t testing.TB, n nodes) *sql.DB { return n.open(t, spreadWrites) }
	withKey := func(ctx context.Context, db *sql.DB, fn func(context.Context, *sql.Tx) error) error {
		return driver.RunTx(ctx, db, &driver.TxOptions{Key: "counter/1"}, fn)
	}
	for _, p := range []program{
		{name: "pgx", open: openPgx, run: retryConflicts},
		{name: "RunTx", open: open, run: runTx},
		{name: "RunTx, spread", open: spread, run: runTx},
		{name: "RunTx, spread, with a key", open: spread, run: withKey},
		{name: "RunTx behind one address", open: func(t testing.TB, n nodes) *sql.DB { return n.behindOneAddress(t).open(t) }, run: runTx},
	} {
		b.Run(p.name, func(b *testing.B) {
			n.exec(b, "update counter set n = 0")
			dbs := []*sql.DB{p.open(b, n), p.open(b, n)}
			var started, attempts, failed atomic.Int64
			increment := func(ctx context.Context, tx *sql.Tx) error {
				attempts.Add(1)
				_, err := tx.ExecContext(ctx, "update counter set n = n + 1 where id = $1", 1)
				return err
			}
			b.ResetTimer()
			var all sync.WaitGroup
			for w := range workers {
				all.Go(func() { // ends after b.N transactions of all workers
					for started.Add(1) <= int64(b.N) {
						if p.run(b.Context(), dbs[w%2], increment) != nil {
							failed.Add(1)
						}
					}
				})
			}
			all.Wait()
			b.StopTimer()
			commits := int64(b.N) - failed.Load()
			assert.Equal(b, fmt.Sprint(commits), value(b, dbs[0], "select n from counter"))
			b.ReportMetric(float64(commits)/b.Elapsed().Seconds(), "commits/s")
			b.ReportMetric(float64(attempts.Load())/float64(commits), "attempts/commit")
			b.ReportMetric(float64(failed.Load()), "failed")
		})
	}
}
