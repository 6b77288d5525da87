package sql_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// keysSchema has keys of every kind that writers on different nodes can break together.
const keysSchema = `
	create table parent (id int primary key, code text, n int not null default 0);
	create unique index parent_code on parent (lower(code));
	create unique index parent_one on parent ((true)) where n = 100;
	create table held (id serial primary key, p int not null references parent);
	create table gone (id serial primary key, p int references parent on delete cascade on update cascade);
	create table late (id serial primary key, p int references parent deferrable initially deferred);
	create table taken (room int, seat int unique deferrable initially deferred, exclude (room with =));`

// keysBroken lists what must never be there, in one snapshot.
const keysBroken = `
	select 'held ' || p from held where not exists (select 1 from parent where parent.id = p)
	union all select 'gone ' || p from gone where p is not null and not exists (select 1 from parent where parent.id = p)
	union all select 'late ' || p from late where p is not null and not exists (select 1 from parent where parent.id = p)
	union all select 'code ' || lower(code) from parent group by lower(code) having count(*) > 1
	union all select 'room ' || room from taken group by room having count(*) > 1
	union all select 'seat ' || seat from taken group by seat having count(*) > 1
	union all select 'one' from parent where n = 100 having count(*) > 1`

// keysWriter changes parents and children at random. It counts what was committed and what
// the keys refused.
type keysWriter struct {
	random             *rand.Rand
	committed, refused int
	other              map[string]int // errors by SQLSTATE
	broken             []string
}

// statement gives one transaction. There are few parents, and they come and go, so that
// writers meet.
func (w *keysWriter) statement() string {
	p, q := w.random.IntN(4), w.random.IntN(4)
	switch w.random.IntN(15) {
	case 0, 1, 2:
		return fmt.Sprintf("insert into parent values (%d, '%s') on conflict do nothing", p, []string{"a", "A", "b", "B"}[q])
	case 3, 4:
		return fmt.Sprintf("delete from parent where id = %d", p)
	case 5:
		return fmt.Sprintf("update parent set id = %d where id = %d", q, p)
	case 6:
		return fmt.Sprintf("update parent set n = case when n = 100 then 0 else 100 end where id = %d", p)
	case 7:
		return fmt.Sprintf("insert into held (p) values (%d)", p)
	case 8, 9:
		return "delete from held"
	case 10:
		return fmt.Sprintf("insert into gone (p) values (%d)", p)
	case 11:
		return fmt.Sprintf("begin; insert into late (p) values (%d); insert into parent values (%[1]d, 'x%[1]d') on conflict do nothing; commit", p)
	case 12:
		return fmt.Sprintf("insert into taken values (%d, %d)", p, q)
	case 13:
		return fmt.Sprintf("delete from taken where room = %d or seat = %d", p, q)
	default:
		return fmt.Sprintf("delete from late where p <> %d; update late set p = %d", p, q)
	}
}

// look reads everything that must never be, in one snapshot.
func (w *keysWriter) look(ctx context.Context, conn *pgx.Conn) error {
	rows, err := conn.Query(ctx, keysBroken)
	if err != nil {
		return err
	}
	broken, err := pgx.CollectRows(rows, pgx.RowTo[string])
	w.broken = append(w.broken, broken...)
	return err
}

// work runs on one node until stop, and connects again whenever the connection breaks.
func (w *keysWriter) work(sim *simnode.Sim, node int, stop <-chan struct{}) {
	var conn *pgx.Conn
	for {
		select {
		case <-stop:
			if conn != nil {
				_ = conn.Close(context.Background())
			}
			return
		case <-time.After(time.Duration(w.random.IntN(5000)) * time.Microsecond):
		}
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		if conn == nil || conn.IsClosed() {
			conn, _ = simbed.Open(sim, node)
		} else {
			var err error
			if w.random.IntN(8) == 0 {
				err = w.look(ctx, conn)
			} else {
				_, err = conn.Exec(ctx, w.statement())
			}
			w.note(err)
			if err != nil && !conn.IsClosed() {
				_, _ = conn.Exec(ctx, "rollback")
			}
		}
		cancel()
	}
}

func (w *keysWriter) note(err error) {
	pg := (*pgconn.PgError)(nil)
	switch {
	case err == nil:
		w.committed++
	case errors.As(err, &pg) && strings.HasPrefix(pg.Code, "23"):
		w.refused++
	case errors.As(err, &pg):
		w.other[pg.Code]++
	default:
		w.other["connection"]++
	}
}

// Foreign keys and unique keys hold whatever writers on all nodes do at once, and under
// faults.
func TestKeysAcrossNodes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for seed := uint64(1); seed <= 3; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { keysAcrossNodes(t, seed) })
		})
	}
}

func keysAcrossNodes(t *testing.T, seed uint64) {
	sim := simbed.Start(t, simnode.Config{InMemory: true, Seed: seed, Latency: time.Millisecond, Jitter: time.Millisecond})
	simbed.Exec(t, simbed.Connect(t, sim, 1), keysSchema)
	const perNode, length = 2, 5 * time.Second
	writers := make([]*keysWriter, 3*perNode)
	stop := make(chan struct{})
	var running sync.WaitGroup
	for i := range writers {
		writers[i] = &keysWriter{random: rand.New(rand.NewPCG(seed, uint64(i))), other: map[string]int{}}
		running.Go(func() { writers[i].work(sim, 1+i%3, stop) }) // ends with stop
	}
	ctx, cancel := context.WithTimeout(t.Context(), length)
	defer cancel()
	faults, err := simnode.NewSchedule(sim, simnode.Plan(length, 3, seed,
		simnode.FaultKill, simnode.FaultFreeze, simnode.FaultPartition, simnode.FaultDropAfter))
	require.NoError(t, err)
	faults.Play(ctx)
	close(stop)
	running.Wait()
	simbed.Ready(t, sim)
	simbed.EqualCaches(t, sim)
	for node := 1; node <= 3; node++ {
		last := &keysWriter{}
		require.NoError(t, last.look(t.Context(), simbed.Connect(t, sim, node)))
		require.Empty(t, last.broken, "node %d", node)
	}
	committed, refused := 0, 0
	for _, w := range writers {
		committed, refused = committed+w.committed, refused+w.refused
		t.Log(w.committed, w.refused, w.other)
		require.Empty(t, w.broken)
	}
	require.Greater(t, committed, 1000)
	require.Greater(t, refused, 100)
}

func TestAKeyOfAPartitionStaysWhileAnotherNodeRefersToIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b, c := simbed.Trio(t, simnode.Config{InMemory: true})
		simbed.Exec(t, a, `create table p(k int, id int) partition by list (k);
			create table one partition of p (primary key (id)) for values in (1);
			create table two partition of p for values in (2);
			create table child(id int references one);
			insert into p values (1, 1), (1, 2), (2, 1)`)
		for id, change := range map[int]string{1: "delete from one where id = 1", 2: "update p set k = 2 where id = 2"} {
			simbed.Exec(t, b, "begin")
			simbed.Exec(t, b, change)
			simbed.Exec(t, c, "insert into child values ($1)", id)
			simbed.Fails(t, b, "40001", "commit")
			simbed.Fails(t, a, "23503", change)
		}
		simbed.Exec(t, b, "delete from two")
	})
}

func TestTruncateOfAPartitionConflictsWithANewKeyToItsParent(t *testing.T) {
	simbed.Apart(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		a, b := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, a, `create table p(id int primary key) partition by list (id);
			create table one partition of p default;
			create table child(id int);
			insert into p values (1); insert into child values (1)`)
		simbed.Exec(t, b, "begin; truncate one")
		simbed.Exec(t, a, "alter table child add foreign key (id) references p")
		simbed.Fails(t, b, "40001", "commit")
	})
}
