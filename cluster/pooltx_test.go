package cluster_test

import (
	"context"
	"io"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// begin opens a transaction that ends with the test at the latest.
func begin(t *testing.T, q querier) pgx.Tx {
	t.Helper()
	tx, err := q.Begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	return tx
}

func txCases() map[string]func(*testing.T, *anyPool) {
	return map[string]func(*testing.T, *anyPool){
		"savepoints": savepointsNest, "an ended transaction": endedTx, "a failed transaction": failedTx, "TxOptions": txOptionsApply,
		"BeginTx fails": beginFails, "Tx.Conn": rawInTx, "Tx.Prepare": prepareInTx, "large objects": largeObjects,
		"Batch.BeginTx on the pool":     func(t *testing.T, p *anyPool) { batchBegins(t, p) },
		"Batch.BeginTx on a connection": func(t *testing.T, p *anyPool) { p.withConn(t, func(c poolConn) { batchBegins(t, c) }) },
	}
}

func savepointsNest(t *testing.T, p *anyPool) {
	ctx := t.Context()
	require.NoError(t, pgx.BeginFunc(ctx, p, func(tx pgx.Tx) error {
		require.NoError(t, pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
			mustExec(t, tx, insertItem, 1)
			requireSQLState(t, pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
				mustExec(t, tx, insertItem, 2)
				return copyItems(ctx, tx, 1)
			}), "23505")
			return nil
		}))
		return copyItems(ctx, tx, 3)
	}))
	require.Equal(t, errMine, pgx.BeginFunc(ctx, p, func(tx pgx.Tx) error {
		require.NoError(t, pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return copyItems(ctx, tx, 4) }))
		return errMine
	}))
	requireItems(t, p, 1, 3)
}

func endedTx(t *testing.T, p *anyPool) {
	ctx := t.Context()
	outer := begin(t, p)
	inner := begin(t, outer)
	require.NoError(t, outer.Commit(ctx))
	next := begin(t, p)
	mustExec(t, next, insertItem, 1)
	for _, tx := range []pgx.Tx{outer, inner} {
		_, execErr := tx.Exec(ctx, insertItem, 2)
		_, beginErr := tx.Begin(ctx)
		_, prepareErr := tx.Prepare(ctx, "", "select 1")
		for _, err := range []error{
			execErr, beginErr, prepareErr, tx.QueryRow(ctx, "select 1").Scan(nil), copyItems(ctx, tx, 2),
			tx.SendBatch(ctx, batchOf(insertItem, 2)).Close(), tx.Rollback(ctx), tx.Commit(ctx),
		} {
			require.Equal(t, pgx.ErrTxClosed, err)
		}
	}
	require.NoError(t, next.Commit(ctx))
	requireItems(t, p, 1)
}

func failedTx(t *testing.T, p *anyPool) {
	for _, sql := range []string{"select 1/0", "selec"} {
		tx := begin(t, p)
		require.Error(t, tx.QueryRow(t.Context(), sql).Scan(nil))
		requireSQLState(t, copyItems(t.Context(), tx, 1), "25P02")
		require.ErrorIs(t, tx.Commit(t.Context()), pgx.ErrTxCommitRollback)
	}
	tx := begin(t, p)
	tx.QueryRow(context.Background(), insertItem+" returning id", 1)
	require.Error(t, tx.Commit(t.Context()), "a result is open")
	tx = begin(t, p)
	mustExec(t, tx, insertItem, 2)
	require.ErrorIs(t, tx.Commit(ended()), context.Canceled)
	requireItems(t, p)
}

func txOptionsApply(t *testing.T, p *anyPool) {
	for want, opts := range map[string]pgx.TxOptions{
		"serializable on on":      {IsoLevel: pgx.Serializable, AccessMode: pgx.ReadOnly, DeferrableMode: pgx.Deferrable},
		"repeatable read off off": {IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadWrite},
		"read committed on off":   {BeginQuery: "begin; set transaction read only"},
		"read committed off off":  {CommitQuery: "insert into items values (1); commit"},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		tx, err := p.BeginTx(ctx, opts)
		cancel()
		require.NoError(t, err)
		require.Equal(t, want, scanned[string](t, tx, "select concat_ws(' ', current_setting('transaction_isolation'), "+
			"current_setting('transaction_read_only'), current_setting('transaction_deferrable'))"))
		require.NoError(t, tx.Commit(t.Context()))
	}
	requireItems(t, p, 1)
}

func beginFails(t *testing.T, p *anyPool) {
	for code, opts := range map[string]pgx.TxOptions{
		"42601": {IsoLevel: "splendid"},
		"22012": {BeginQuery: "begin; select 1/0"},
		"57P01": {BeginQuery: "select pg_terminate_backend(pg_backend_pid())"},
	} {
		tx, err := p.BeginTx(t.Context(), opts)
		requireSQLState(t, err, code)
		require.Nil(t, tx)
		requireItems(t, p)
	}
	_, err := p.Begin(ended())
	require.ErrorIs(t, err, context.Canceled)
}

func rawInTx(t *testing.T, p *anyPool) {
	tx := begin(t, p)
	mustExec(t, tx.Conn(), insertItem, 1)
	requireItems(t, tx, 1)
	require.NoError(t, tx.Rollback(t.Context()))
	p.withConn(t, func(c poolConn) {
		raw := c.Conn()
		tx := begin(t, c)
		mustExec(t, raw, insertItem, 2)
		require.NoError(t, tx.Rollback(t.Context()))
	})
	requireItems(t, p)
}

func prepareInTx(t *testing.T, p *anyPool) {
	tx := begin(t, p)
	desc, err := tx.Prepare(t.Context(), "add", insertItem)
	require.NoError(t, err)
	require.Len(t, desc.ParamOIDs, 1)
	mustExec(t, tx, desc.Name, 1)
	require.NoError(t, tx.SendBatch(t.Context(), batchOf("add", 2, 3)).Close())
	requireItems(t, tx, 1, 2, 3)
	_, err = tx.Prepare(t.Context(), "bad", "selec")
	requireSQLState(t, err, "42601")
}

func largeObjects(t *testing.T, p *anyPool) {
	tx := begin(t, p)
	objects := tx.LargeObjects()
	oid, err := objects.Create(t.Context(), 0)
	require.NoError(t, err)
	object, err := objects.Open(t.Context(), oid, pgx.LargeObjectModeRead|pgx.LargeObjectModeWrite)
	require.NoError(t, err)
	_, err = io.WriteString(object, "large")
	require.NoError(t, err)
	_, err = object.Seek(1, io.SeekStart)
	require.NoError(t, err)
	rest, err := io.ReadAll(object)
	require.NoError(t, err)
	require.Equal(t, "arge", string(rest))
	require.NoError(t, tx.Commit(t.Context()))
	require.ErrorIs(t, object.Close(), pgx.ErrTxClosed)
	require.Equal(t, []byte("large"), scanned[[]byte](t, p, "select lo_get($1)", oid))
}

func batchBegins(t *testing.T, q querier) {
	ctx := t.Context()
	send := func(ctx context.Context, opts pgx.TxOptions, ids ...int) pgx.BatchResults {
		b := new(pgx.Batch)
		b.BeginTx(opts)
		for _, id := range ids {
			b.Queue(insertItem, id)
		}
		return q.SendBatch(ctx, b)
	}
	results := send(ctx, pgx.TxOptions{IsoLevel: pgx.Serializable}, 1)
	tag, err := results.Exec()
	require.NoError(t, err)
	require.Equal(t, "BEGIN", tag.String())
	require.NoError(t, results.Close())
	require.Equal(t, "serializable", scanned[string](t, results.Tx(), "show transaction_isolation"))
	require.NoError(t, results.Tx().Commit(ctx))
	require.NoError(t, results.Close())

	results = send(ctx, pgx.TxOptions{}, 2, 1)
	requireSQLState(t, results.Close(), "23505")
	require.NoError(t, results.Tx().Rollback(ctx))

	results = send(ctx, pgx.TxOptions{})
	require.NoError(t, results.Close())
	mustExec(t, results.Tx(), insertItem, 3)
	require.NoError(t, results.Tx().Rollback(ctx))

	results = send(ctx, pgx.TxOptions{BeginQuery: "begun"}, 4)
	requireSQLState(t, results.Close(), "42601")
	require.Equal(t, pgx.ErrTxClosed, results.Tx().Rollback(ctx))
	requireItems(t, q, 1)

	results = send(ended(), pgx.TxOptions{}, 5)
	require.ErrorIs(t, results.Close(), context.Canceled)
	require.Equal(t, pgx.ErrTxClosed, results.Tx().Rollback(ctx))
}
