package dsql_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const (
	people = "create table people (id int primary key, mail text, age int)"
	valid  = "select indisvalid from pg_index where indexrelid = 'by_mail'::regclass"
	byMail = "create unique index async by_mail on people (mail)"
)

func submit(t *testing.T, conn *pgx.Conn, sql string) (id string) {
	t.Helper()
	require.NoError(t, conn.QueryRow(t.Context(), sql).Scan(&id), sql)
	require.Regexp(t, "^[a-z2-7]{26}$", id)
	return id
}

func hold(t *testing.T, sim *simnode.Sim) simnode.Undo {
	t.Helper()
	release, err := sim.HoldJobs()
	require.NoError(t, err)
	return release
}

func succeeds(t *testing.T, conn *pgx.Conn, id string) (ok bool) {
	t.Helper()
	require.NoError(t, conn.QueryRow(t.Context(), "call sys.wait_for_job($1)", id).Scan(&ok))
	return ok
}

func TestAsyncStatements(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, _ *simnode.Sim, a, b *pgx.Conn) {
		execAll(t, a, people, "begin")
		id := submit(t, a, byMail)
		simbed.Fails(t, a, "55000", "call sys.wait_for_job($1)", id)
		execAll(t, a, "rollback")
		require.Empty(t, rows(t, b, "select * from sys.jobs"))
		simbed.Fails(t, a, "42704", "call sys.wait_for_job($1)", id)

		described, err := a.PgConn().Prepare(t.Context(), "", byMail, nil)
		require.NoError(t, err)
		require.Equal(t, "job_id", described.Fields[0].Name)
		results, err := a.PgConn().Exec(t.Context(), "begin; "+byMail+"; commit").ReadAll()
		require.NoError(t, err)
		require.Equal(t, "CREATE INDEX", results[1].CommandTag.String())
		id = string(results[1].Rows[0][0])
		require.Equal(t, id+" completed t INDEX_BUILD 1259 by_mail public.by_mail t", rows(t, b, `select job_id, status,
			details is null, job_type, class_id, object_id::regclass, object_name, start_time = now() and update_time = now() from sys.jobs`))
		require.Equal(t, "t", rows(t, b, valid))
		require.True(t, succeeds(t, b, id))

		require.Empty(t, rows(t, a, "create index async if not exists by_mail on people (mail)"))
		simbed.Fails(t, a, "42P07", byMail)
		simbed.Fails(t, a, "42P01", "create index async on missing (n)")
		simbed.Fails(t, a, "42809", "select sys.wait_for_job($1)", id)
		simbed.Fails(t, a, "22P02", "call sys.wait_for_job('x')")
		execAll(t, a, "alter table people add constraint one_mail unique using index by_mail")
	})
}

func TestDuplicatesLeaveAnInvalidIndex(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, b *pgx.Conn) {
		execAll(t, a, people, "insert into people values (1, 'x'), (2, 'x'), (3, 'x'), (4, 'y')")
		require.False(t, succeeds(t, b, submit(t, a, byMail)))
		require.Equal(t, `failed could not create unique index "by_mail": Key (mail)=(x) is duplicated.`, rows(t, b, "select status, details from sys.jobs"))
		require.Equal(t, "f", rows(t, b, valid))
		require.NotContains(t, rows(t, b, "explain select id from people where mail = 'x'"), "by_mail")
		simbed.Fails(t, b, "42P10", "insert into people values (5, 'z') on conflict (mail) do nothing")
		simbed.Fails(t, b, "42830", "create table letters (mail text references people (mail))")
		simbed.Fails(t, b, "55000", "alter table people add constraint one_mail unique using index by_mail")

		execAll(t, b, "alter table people add column note text", "create index async on people (age)") // both write the rows anew
		simbed.Fails(t, b, "23505", "insert into people values (5, 'x')")
		simbed.Fails(t, b, "23505", "update people set mail = 'y' where id = 1")
		require.Equal(t, "1,2,3", rows(t, b, "select id from people where mail = 'x' order by id"))
		execAll(t, b, "update people set age = 7", "update people set id = 9 where id = 1", "delete from people where id = 2")
		require.Equal(t, "3 7,9 7", rows(t, a, "select id, age from people where mail = 'x' order by id"))
		execAll(t, b, "drop index by_mail", "insert into people values (5, 'x')")
		simbed.EqualCaches(t, sim)
	})
}

func TestValidation(t *testing.T) {
	for name, constraint := range map[string]string{"check": "check (age < 2)", "foreign key": "foreign key (age) references people"} {
		t.Run(name, func(t *testing.T) {
			onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, b *pgx.Conn) {
				const validate, validated = "alter table async people validate constraint c", "select convalidated from pg_constraint where conname = 'c'"
				execAll(t, a, people, "insert into people values (1, 'x', 5)", "alter table people add constraint c "+constraint+" not valid")
				require.False(t, succeeds(t, b, submit(t, a, validate)))
				require.Equal(t, "f", rows(t, b, validated))
				require.Equal(t, "failed VALIDATE_CONSTRAINT public.c t", rows(t, b, "select status, job_type, object_name, details like '%violate%' from sys.jobs"))
				simbed.Fails(t, a, "42704", "alter table async people validate constraint missing")

				release := hold(t, sim)
				id := submit(t, a, validate)
				execAll(t, b, "update people set age = 1")
				require.Equal(t, "f", rows(t, b, validated))
				release()
				require.Equal(t, "t", rows(t, b, validated))
				require.True(t, succeeds(t, a, id))
			})
		})
	}
}

func TestHeldJobs(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, b *pgx.Conn) {
		execAll(t, a, people, "select simnode.hold_jobs()")
		require.Equal(t, "hold_jobs", sim.Injections()[0].Kind)
		id := submit(t, a, byMail)
		submit(t, a, "create index async dropped on people (age)")
		submit(t, a, "create index async by_age on people (age)")
		require.Equal(t, "submitted", rows(t, b, "select distinct status from sys.jobs"))
		execAll(t, b, "drop index dropped", "insert into people values (1, 'x', 1), (2, 'x', 2)")
		simbed.Fails(t, b, "55000", "alter table people add constraint one_mail unique using index by_mail")
		require.NoError(t, sim.AdvanceClock(time.Hour))
		require.Equal(t, "processing", rows(t, b, "select distinct status from sys.jobs"))
		require.Equal(t, "f", rows(t, b, valid))

		done := make(chan error, 1)
		ok := true
		wait := func() { done <- a.QueryRow(t.Context(), "call sys.wait_for_job($1)", id).Scan(&ok) }
		go wait() // ends with the cancel request
		synctest.Wait()
		require.NoError(t, a.PgConn().CancelRequest(t.Context()))
		simbed.ServerError(t, <-done, "57014")
		go wait() // ends with heal
		virtualtime.Sleep(time.Second)
		require.Empty(t, done)
		execAll(t, b, "select simnode.heal()")
		require.Equal(t, "failed,failed,completed", rows(t, b, "select status from sys.jobs"))
		require.NoError(t, <-done)
		require.False(t, ok)
		require.Equal(t, "2", rows(t, b, "select id from people where age = 2"))
	})
}

func TestWritesBeforeTheCommitCountForTheBuild(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, _ *simnode.Sim, a, b *pgx.Conn) {
		execAll(t, a, people, "begin")
		id := submit(t, a, byMail)
		execAll(t, b, "insert into people values (1, 'x'), (2, 'x')")
		execAll(t, a, "commit")
		require.False(t, succeeds(t, b, id))
	})
}

func TestReleaseAmongWriters(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, _ *pgx.Conn) {
		release := hold(t, sim)
		execAll(t, a, people)
		id := submit(t, a, byMail)
		var writers sync.WaitGroup
		var written atomic.Int32
		for w := range 6 {
			conn := simbed.Connect(t, sim, w%3+1)
			writers.Go(func() { // ends after its rows
				for i := range 30 {
					if w == 0 && i == 10 {
						release()
					}
					_, err := conn.Exec(t.Context(), "insert into people values ($1::int, $1::int::text)", w*100+i)
					if assert.Contains(t, []string{"", "40001"}, simbed.SQLState(err)) && err == nil {
						written.Add(1)
					}
				}
			})
		}
		require.True(t, succeeds(t, a, id))
		writers.Wait()
		require.Equal(t, int(written.Load()), simbed.Ask(t, a, "select count(*) from people where mail >= ''"))
		simbed.EqualCaches(t, sim)
	})
}

func TestJobThatCommitsAfterTheRelease(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, b *pgx.Conn) {
		release := hold(t, sim)
		execAll(t, a, people, "begin", byMail)
		release()
		require.Empty(t, rows(t, b, "select * from sys.jobs"))
		execAll(t, a, "commit")
		sim.Node(1).Kill()
		require.Equal(t, "t", rows(t, b, valid))
	})
}

func TestJobsOutlastRestartsAndExpire(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, _ *pgx.Conn) {
		execAll(t, a, people)
		id := submit(t, a, byMail)
		for _, n := range sim.Nodes() {
			n.Kill()
		}
		require.NoError(t, sim.EndFaults(t.Context()))
		a = simbed.Connect(t, sim, 3)
		require.NoError(t, sim.AdvanceClock(29*time.Minute))
		require.Equal(t, id, rows(t, a, "select job_id from sys.jobs"))
		require.NoError(t, sim.AdvanceClock(time.Minute))
		require.Empty(t, rows(t, a, "select job_id from sys.jobs"))
	})
}

func TestImageWithAHeldJob(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, _ *pgx.Conn) {
		hold(t, sim)
		execAll(t, a, people, byMail)
		image, err := sim.Image(t.Context())
		require.NoError(t, err)
		copied := simbed.Connect(t, simbed.Start(t, simnode.Config{DSQL: true, InMemory: true, Image: image}), 1)
		require.Equal(t, "t", rows(t, copied, valid))
		require.Equal(t, "f", rows(t, a, valid))
	})
}

func TestBuildOfALargeTable(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, b *pgx.Conn) {
		execAll(t, a, people)
		for from := 0; from < 4000; from += 2000 {
			execAll(t, a, fmt.Sprintf("insert into people select i, i from generate_series(%d, %d) i", from, from+1999))
		}
		require.True(t, succeeds(t, b, submit(t, a, byMail)))
		release := hold(t, sim)
		id := submit(t, a, "create unique index async on people (lower(mail)) where id > 5")
		release()
		require.True(t, succeeds(t, b, id))
	})
}

func TestJobIDsFollowTheSeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := func(seed uint64) string {
			conn := simbed.Connect(t, simbed.Start(t, simnode.Config{DSQL: true, InMemory: true, Nodes: 1, Seed: seed}), 1)
			execAll(t, conn, people)
			return submit(t, conn, byMail)
		}
		require.Equal(t, first(1), first(1))
		require.NotEqual(t, first(1), first(2))
	})
}

func TestHoldJobsNeedsTheMode(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim) {
		_, err := sim.HoldJobs()
		require.ErrorContains(t, err, "DSQL")
		simbed.Fails(t, simbed.Connect(t, sim, 1), "22023", "select simnode.hold_jobs()")
	})
}
