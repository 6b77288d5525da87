package unchanged

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// backlog is the number of jobs that a queue begins with, so that a worker always finds one.
const backlog = 100

// queue is a job queue on database/sql. A worker holds its job's row lock while the job runs.
type queue struct {
	db *sql.DB
	// jobs and results are the names of the tables. A job is known by the number of its request.
	jobs, results string
	// runJob stands for a job's work outside the database.
	runJob func()
	// enqueued and finished have the jobs for which that was acknowledged. runs has a job for each run.
	enqueued, finished, runs numbers
}

// newQueue creates the queue's tables, whose names begin with prefix.
func newQueue(t *testing.T, db *sql.DB, prefix string, jobTime time.Duration) *queue {
	q := &queue{db: db, jobs: prefix + "jobs", results: prefix + "results", runJob: func() { longtest.Elapse(t, jobTime) }}
	for _, statement := range []string{
		"create table " + q.jobs + " (id bigserial primary key, job int not null)",
		"create table " + q.results + " (id bigserial primary key, job int not null)",
		fmt.Sprintf("insert into %s (job) select generate_series(%d, -1)", q.jobs, -backlog),
	} {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	return q
}

func (q *queue) serve(ctx context.Context, n int) (writes bool, err error) {
	if n%2 == 0 {
		return true, q.enqueue(ctx, n)
	}
	err = q.work(ctx)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return true, err
}

func (q *queue) enqueue(ctx context.Context, job int) error {
	_, err := q.db.ExecContext(ctx, "insert into "+q.jobs+" (job) values ($1)", job)
	if err == nil {
		q.enqueued.append(job)
	}
	return err
}

func (q *queue) work(ctx context.Context) error {
	tx, err := q.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var id, job int
	if err := tx.QueryRowContext(ctx, "select id, job from "+q.jobs+" order by id limit 1 for update skip locked").Scan(&id, &job); err != nil {
		return err
	}
	q.runs.append(job)
	q.runJob()
	if _, err := tx.ExecContext(ctx, "insert into "+q.results+" (job) values ($1)", job); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "delete from "+q.jobs+" where id = $1", id); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	q.finished.append(job)
	return nil
}

func (q *queue) audit(t *testing.T, db *sql.DB) (d damage) {
	var waiting, done []int
	g := openGORM(t, db, "")
	require.NoError(t, g.Table(q.jobs).Pluck("job", &waiting).Error)
	require.NoError(t, g.Table(q.results).Pluck("job", &done).Error)
	d.compare(q.enqueued.all, slices.Concat(waiting, done))
	d.compare(q.finished.all, slices.Compact(slices.Sorted(slices.Values(done)))) // doubled ones are counted above
	d.jobsTwice = len(q.runs.all) - len(slices.Compact(slices.Sorted(slices.Values(q.runs.all))))
	return d
}
