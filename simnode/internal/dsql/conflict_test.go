package dsql_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const (
	rowConflict    = "change conflicts with another transaction (OC000)"
	schemaConflict = "schema has been updated by another transaction (OC001)"
)

// inMode runs a test on a DSQL cluster in virtual time, where a statement that waits is a deadlock.
func inMode(t *testing.T, cfg simnode.Config, run func(t *testing.T, sim *simnode.Sim)) {
	t.Helper()
	cfg.DSQL = true
	simbed.Virtual(t, cfg, run)
}

// onBothEndpoints runs a test with two connections to one node, and with one to each of two nodes.
func onBothEndpoints(t *testing.T, run func(t *testing.T, a, b *pgx.Conn)) {
	t.Helper()
	for node := 1; node <= 2; node++ {
		t.Run(fmt.Sprint("second on node ", node), func(t *testing.T) {
			inMode(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				run(t, simbed.Connect(t, sim, 1), simbed.Connect(t, sim, node))
			})
		})
	}
}

func execAll(t *testing.T, conn *pgx.Conn, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		simbed.Exec(t, conn, sql)
	}
}

func failsWith(t *testing.T, conn *pgx.Conn, code, message, sql string, args ...any) {
	t.Helper()
	assert.Equal(t, message, simbed.Fails(t, conn, code, sql, args...).Message)
}

type strength int

const (
	plainRead strength = iota
	keyShare
	otherColumns
	strong
)

func TestConflictMatrix(t *testing.T) {
	uses := []struct {
		sql string
		strength
	}{
		{"select * from shop where id = $1", plainRead},
		{"select * from shop where id = $1 for key share", keyShare},
		{"insert into by_id values (gen_random_uuid(), $1)", keyShare},
		{"insert into by_code select gen_random_uuid(), code from shop where id = $1", keyShare},
		{"update shop set note = gen_random_uuid() where id = $1", otherColumns},
		{"update shop set code = code, note = 'same code' where id = $1", otherColumns},
		{"update shop set in_partial = nextval('s') where id = $1", otherColumns},
		{"insert into shop (id) values ($1) on conflict (id) do update set note = 'again'", otherColumns},
		{"select * from shop where id = $1 for update", strong},
		{"update shop set code = -nextval('s') where id = $1", strong},
		{"update shop set was_null = nextval('s') where id = $1", strong},
		{"update shop set id = -nextval('s') where id = $1", strong},
		{"delete from shop where id = $1", strong},
	}
	onBothEndpoints(t, func(t *testing.T, a, b *pgx.Conn) {
		execAll(t, a, "create sequence s cache 1",
			"create table shop (id int primary key, code int unique, was_null int unique, in_partial int, note text)",
			"create unique index async on shop (in_partial) where in_partial > 0",
			"create table by_id (id uuid primary key, shop int references shop)",
			"create table by_code (id uuid primary key, code int references shop (code))")
		id := 0
		for _, first := range uses {
			for _, second := range uses {
				id++
				simbed.Exec(t, a, "insert into shop (id, code) values ($1, $1)", id)
				execAll(t, a, "begin")
				execAll(t, b, "begin")
				simbed.Exec(t, b, second.sql, id) // the loser comes first
				simbed.Exec(t, a, first.sql, id)
				execAll(t, a, "commit")
				_, err := b.Exec(t.Context(), "commit")
				weaker, stronger := min(first.strength, second.strength), max(first.strength, second.strength)
				if weaker >= otherColumns || weaker == keyShare && stronger == strong {
					assert.ErrorContains(t, err, rowConflict+" (SQLSTATE 40001)", "%s\n%s", first.sql, second.sql)
				} else {
					assert.NoError(t, err, "%s\n%s", first.sql, second.sql)
				}
			}
		}
	})
}

func TestStatementsSeeOnlyTheSnapshotOfBegin(t *testing.T) {
	tests := []struct{ name, meanwhile, sql, tag, atCommit string }{
		{"read", "delete from p", "select * from p", "SELECT 2", ""},
		{"update of an updated row", "update p set n = 5", "update p set n = n + 1 where n = 0", "UPDATE 2", "40001"},
		{"update of a deleted row", "delete from p where id = 2", "update p set n = 1 where id = 2", "UPDATE 1", "40001"},
		{"lock of a moved row", "update p set id = 9 where id = 2", "select * from p for update skip locked", "SELECT 2", "40001"},
		{"insert of a taken key", "insert into p values (3)", "insert into p values (3)", "INSERT 0 1", "40001"},
		{"insert of a taken unique value", "insert into p values (3, 7)", "insert into p values (4, 7)", "INSERT 0 1", "40001"},
		{"on conflict, key taken", "insert into p values (3)", "insert into p values (3) on conflict do nothing", "INSERT 0 1", "40001"},
		{"on conflict, key freed", "delete from p where id = 2", "insert into p values (2) on conflict do nothing", "INSERT 0 0", ""},
		{"child of a deleted parent", "delete from p where id = 2", "insert into c values (2, 2)", "INSERT 0 1", "40001"},
		{"delete of a new child's parent", "insert into c values (2, 2)", "delete from p where id = 2", "DELETE 1", "40001"},
		{"cascade to a changed child", "update cascaded set n = 1", "delete from p where id = 1", "DELETE 1", "40001"},
		{"write skew", "update p set n = 1 where id = 1", "update p set n = 1 where id = 2 and (select sum(n) from p) = 0", "UPDATE 1", ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			onBothEndpoints(t, func(t *testing.T, a, b *pgx.Conn) {
				execAll(t, a, "create table p (id int primary key, u int unique, n int default 0)", "insert into p values (1), (2)",
					"create table c (id int primary key, p int references p)",
					"create table cascaded (p int references p on delete cascade, n int)", "insert into cascaded values (1)", "begin")
				execAll(t, b, tt.meanwhile)
				tag, err := a.Exec(t.Context(), tt.sql)
				require.NoError(t, err)
				assert.Equal(t, tt.tag, tag.String())
				_, err = a.Exec(t.Context(), "commit")
				assert.Equal(t, tt.atCommit, simbed.SQLState(err))
				assert.EqualValues(t, 'I', a.PgConn().TxStatus())
			})
		})
	}
}

func TestConstraintsJudgeTheSnapshot(t *testing.T) {
	onBothEndpoints(t, func(t *testing.T, a, b *pgx.Conn) {
		execAll(t, a, "create table c (t int references t)", "begin")
		execAll(t, b, "insert into t values (2)")
		simbed.Fails(t, a, "23503", "insert into c values (2)")
		execAll(t, a, "rollback", "begin")
		execAll(t, b, "delete from t where id = 2")
		simbed.Fails(t, a, "23505", "insert into t values (2)")
	})
}

func TestChainedTransactionTakesItsSnapshotAtOnce(t *testing.T) {
	onBothEndpoints(t, func(t *testing.T, a, b *pgx.Conn) {
		execAll(t, a, "begin", "commit and chain")
		execAll(t, b, "update t set n = 1")
		assert.Zero(t, simbed.Ask(t, a, "select n from t"))
	})
}

func TestRollbackHarmsNoOther(t *testing.T) {
	onBothEndpoints(t, func(t *testing.T, a, b *pgx.Conn) {
		execAll(t, a, "begin", "delete from t")
		execAll(t, b, "begin", "update t set n = 2")
		execAll(t, a, "rollback")
		execAll(t, b, "commit")
		assert.Equal(t, 2, simbed.Ask(t, a, "select n from t"))
	})
}

func TestOneOfSimultaneousCommitsWins(t *testing.T) {
	for _, nodes := range []int{1, 2, 3} {
		inMode(t, simnode.Config{Nodes: nodes, Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
			var conns []*pgx.Conn
			for i := range 6 {
				conns = append(conns, simbed.Connect(t, sim, i%nodes+1))
			}
			for round := range 10 {
				for _, conn := range conns {
					execAll(t, conn, "begin", "update t set n = n + 1")
				}
				var commits sync.WaitGroup
				var winners atomic.Int32
				for _, conn := range conns {
					commits.Go(func() { // ends with the commit
						if _, err := conn.Exec(t.Context(), "commit"); err == nil {
							winners.Add(1)
						}
					})
				}
				commits.Wait()
				require.EqualValues(t, 1, winners.Load(), "%d nodes, round %d", nodes, round)
			}
			assert.Equal(t, 10, simbed.Ask(t, conns[0], "select n from t"))
		})
	}
}

func TestFrozenCommitDelaysOthersBriefly(t *testing.T) {
	inMode(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
		frozen, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		execAll(t, frozen, "begin", "update t set n = n + 1")
		var commit sync.WaitGroup
		commit.Go(func() { _, _ = frozen.Exec(t.Context(), "commit") }) // ends after the thaw
		virtualtime.Sleep(time.Millisecond / 2)
		thaw := sim.Node(1).Freeze()
		began := time.Now()
		simbed.Exec(t, other, "update t set n = n + 10")
		assert.Less(t, time.Since(began), time.Second)
		thaw()
		commit.Wait()
		assert.Equal(t, 10, simbed.Ask(t, other, "select n from t"))
	})
}

func TestSchemaChangeFailsOpenTransactionsAtCommit(t *testing.T) {
	for _, change := range []string{
		"alter table t add column more int", "create index async on t (n)", "create table other (id int)",
		"grant select on t to public", "alter table t rename to u", "drop table t",
	} {
		t.Run(change, func(t *testing.T) {
			inMode(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				writer, reader, ddl := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 1)
				execAll(t, writer, "begin", "update t set n = 1")
				execAll(t, reader, "begin")
				execAll(t, ddl, change)
				execAll(t, writer, "insert into t values (2, 2)")
				failsWith(t, writer, "40001", schemaConflict, "commit")
				assert.Equal(t, "(1,0)", simbed.Value(t, reader, "select t from t"))
				execAll(t, reader, "commit")
			})
		})
	}
}

func TestAnalyzeIsNoSchemaChange(t *testing.T) {
	onBothEndpoints(t, func(t *testing.T, a, b *pgx.Conn) {
		execAll(t, a, "begin", "update t set n = 1")
		execAll(t, b, "analyze t")
		execAll(t, a, "commit")
		assert.Equal(t, 1, simbed.Ask(t, b, "select reltuples::int from pg_class where relname = 't'"))
	})
}

func TestFirstOfTwoSchemaChangesWins(t *testing.T) {
	onBothEndpoints(t, func(t *testing.T, a, b *pgx.Conn) {
		execAll(t, a, "begin", "alter table t add column a int")
		execAll(t, b, "begin", "alter table t add column b int", "commit")
		failsWith(t, a, "40001", schemaConflict, "commit")
		execAll(t, a, "alter table t add column a int", "select a, b from t")
	})
}

func TestOpenSchemaChangeNeitherBlocksNorLosesWrites(t *testing.T) {
	for _, change := range []string{"alter table t add column more int", "alter table t drop column n", "create index async on t (n)"} {
		t.Run(change, func(t *testing.T) {
			onBothEndpoints(t, func(t *testing.T, a, b *pgx.Conn) {
				execAll(t, a, "begin", change, "set local search_path = nowhere")
				execAll(t, b, "insert into t values (2, 0)")
				execAll(t, a, "commit")
				assert.Equal(t, 2, simbed.Ask(t, a, "select count(*) from t"))
			})
		})
	}
}

func TestSchemaChangesSucceedUnderWrites(t *testing.T) {
	inMode(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
		var writers sync.WaitGroup
		var stop atomic.Bool
		var next, inserted atomic.Int32
		for node := 1; node <= 3; node++ {
			conn := simbed.Connect(t, sim, node)
			writers.Go(func() { // ends with stop
				for !stop.Load() {
					if _, err := conn.Exec(t.Context(), "insert into t (id) values ($1)", next.Add(1)+1); err == nil {
						inserted.Add(1)
					} else {
						assert.ErrorContains(t, err, schemaConflict)
					}
				}
			})
		}
		ddl := simbed.Connect(t, sim, 2)
		for i := range 5 {
			virtualtime.Sleep(7 * time.Millisecond)
			_, err := ddl.Exec(t.Context(), fmt.Sprintf("alter table t add column c%d int", i))
			assert.NoError(t, err)
			_, err = ddl.Exec(t.Context(), fmt.Sprintf("create index async on t (c%d)", i))
			assert.NoError(t, err)
		}
		stop.Store(true)
		writers.Wait()
		assert.Positive(t, inserted.Load())
		assert.EqualValues(t, inserted.Load()+1, simbed.Ask(t, ddl, "select count(*) from t"))
		assert.Equal(t, 6, simbed.Ask(t, ddl, "select count(*) from pg_index where indrelid = 't'::regclass and indisvalid"))
		simbed.EqualCaches(t, sim)
	})
}

func TestFaultsSpeakAsDSQL(t *testing.T) {
	tests := []struct {
		fault, code, message string
		committed            int
	}{
		{"reject_commits()", "40001", rowConflict, 0},
		{"fail(sqlstate => 'OC000', commits => true)", "40001", rowConflict, 0},
		{"fail('update%', 'OC001')", "40001", schemaConflict, 0},
		{"fail('update%', 'XX000')", "XX000", "server unavailable", 0},
		{"fail(sqlstate => 'XX000', commits => true)", "XX000", "server unavailable", 0},
		{"fail_after_commit()", "XX000", "server unavailable", 1},
		{"fail('update%', '53200')", "53200", "a simulated fault has ended the statement", 0},
	}
	for _, tt := range tests {
		t.Run(tt.fault, func(t *testing.T) {
			inMode(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				conn := simbed.Connect(t, sim, 2)
				simbed.Exec(t, conn, "select simnode."+tt.fault)
				failsWith(t, conn, tt.code, tt.message, "update t set n = n + $1", 1)
				assert.Equal(t, tt.committed, simbed.Ask(t, conn, "select n from t"))
				simbed.Exec(t, conn, "update t set n = 0")
			})
		})
	}
}

func TestFrozenSchemaChangeDelaysWritersBriefly(t *testing.T) {
	inMode(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
		frozen, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		execAll(t, frozen, "begin", "alter table t add column more int")
		var commit sync.WaitGroup
		commit.Go(func() { _, _ = frozen.Exec(t.Context(), "commit") }) // ends after the thaw
		virtualtime.Sleep(time.Millisecond / 2)
		thaw := sim.Node(1).Freeze()
		began := time.Now()
		simbed.Exec(t, other, "insert into t values (2)")
		assert.Less(t, time.Since(began), time.Second)
		thaw()
		commit.Wait()
	})
}

func TestSchemaChangeThatUsedItsSequenceIsNotRunAgain(t *testing.T) {
	onBothEndpoints(t, func(t *testing.T, a, b *pgx.Conn) {
		execAll(t, a, "begin", "create table c (id bigint generated always as identity (cache 1), t int references t)", "select nextval('c_id_seq')")
		execAll(t, b, "insert into t values (2)")
		failsWith(t, a, "40001", schemaConflict, "commit")
	})
}
