package hotrow

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestRow(t *testing.T) {
	for detail, want := range map[string]string{
		`Conflict on table "accounts", key (id)=(7): transaction 2.1/99 is committing it.`:                                          `table "accounts", key (id)=(7)`,
		`Conflict on table "accounts", key (id)=(7): transaction 2.1/99 committed it at LSN 17.`:                                    `table "accounts", key (id)=(7)`,
		`Conflict on table "app.a", key (a, b)=(1, x): y): the transaction at LSN 8 committed it, and this one reads at LSN 7.`:     `table "app.a", key (a, b)=(1, x): y)`,
		`Conflict on table "log", row 00ff: it was committed after LSN 8, which this transaction reads at.`:                         `table "log", row 00ff`,
		`Conflict on relation "accounts": transaction 2.1/99 is committing it.`:                                                     "",
		`The transaction began too long ago to tell whether table "a", key (id)=(7) has changed since: what happened is forgotten.`: "",
		"no majority of votes": "",
		"Reason code: Canceled on identification as a pivot, during write.": "",
		`Conflict on table "a", key (id)=(7)`:                               "",
		`Conflict on `:                                                      "",
		"":                                                                  "",
		`Conflict on table "a", key (t)=(` + strings.Repeat("x", maxRow) + `): transaction 1.1/1 is committing it.`: "",
	} {
		assert.Equal(t, want, Row(detail), detail)
	}
}

func FuzzRow(f *testing.F) {
	f.Add(`Conflict on table "accounts", key (id)=(7): transaction 2.1/99 is committing it.`)
	f.Fuzz(func(t *testing.T, detail string) {
		if row := Row(detail); row != "" && (len(row) > maxRow || !strings.HasPrefix(detail, "Conflict on "+row+": ")) {
			t.Errorf("%q from %q", row, detail)
		}
	})
}

func featuresOf(tx bool, sql string, args ...any) features {
	var op Op
	op.Set(tx, sql, args)
	return op.features()
}

func TestFeatures(t *testing.T) {
	type id int64
	exact := func(args ...any) uint64 { return featuresOf(true, "select", args...).exact }
	seen := make(map[uint64]int)
	for i, hash := range []uint64{
		exact(), exact(1), exact(2), exact("1"), exact(1, 2), exact(2, 1), exact("a", "b"), exact("ab", ""), exact(1.5),
		exact([16]byte{1}), exact([16]byte{2}), exact(time.Unix(1, 0)), featuresOf(false, "select").exact,
		featuresOf(true, "select 1").exact, featuresOf(true, "select 2").exact, featuresOf(true, "select '2'").exact,
		exact(1, 2, 3, 4, 5, 6, 7, 8, 9), exact(1, 2, 3, 4, 5, 6, 7, 8, 10),
	} {
		assert.NotContains(t, seen, hash, "%d and %d", i, seen[hash])
		seen[hash] = i
	}
	one := 1
	for _, a := range []any{int64(1), id(1), uint8(1), &one} {
		assert.Equal(t, exact(1), exact(a), "%T is the same to the server", a)
	}
	for _, a := range []any{map[string]int{}, (*int)(nil), func() {}} {
		assert.Equal(t, exact(nil), exact(a), "%T isn't looked at", a)
	}

	shape := func(sql string) uint64 { return featuresOf(false, sql).shape }
	const text = "update t set n = n + 1 where k = 'a'"
	assert.Equal(t, shape(text), shape("/* 7 */ update t\n\tset n=n+2.5 -- more\n where k = 'it''s'"))
	assert.NotEqual(t, shape(text), shape("update t2 set n = n + 1 where k = 'a'"))
	assert.NotEqual(t, shape("select $1"), shape("select $2"))
	assert.Equal(t, shape("select 'a'"), shape(`select /* /* nested */ */ E'it\'s'`))
	assert.Equal(t, shape("do $$ perform f(1) $$"), shape("do $$ perform f(2) $$"))
	assert.NotEqual(t, shape("do $$ perform f(1) $$"), shape("do $$ perform g(1) $$"))
}

func FuzzFeatures(f *testing.F) {
	f.Add("select 'open /* -- $1 1e")
	f.Fuzz(func(t *testing.T, sql string) {
		assert.Equal(t, featuresOf(true, sql).values, featuresOf(false, sql).values)
	})
}

func TestSetAllocatesNothing(t *testing.T) {
	var op Op
	args := []any{1000, "text", []byte("bytes"), time.Now(), [16]byte{}}
	args = append(args, compositesOf(1)...)
	assert.Zero(t, testing.AllocsPerRun(10, func() { op.Set(true, "select", args) }))
}

// testRegistry is a Registry with helper methods.
type testRegistry struct{ *Registry }

func newTestRegistry() testRegistry {
	return testRegistry{New(Config{Queues: keyqueue.New(1, nil), MaxLimit: func() int { return 16 }, RetryCap: time.Second, Seed: rand.Uint64})}
}

func opOf(sql string, args ...any) *Op {
	op := new(Op)
	op.Set(false, sql, args)
	return op
}

func txOf(sql string, args ...any) *Op {
	op := new(Op)
	op.Set(true, sql, args)
	return op
}

func (m testRegistry) conflict(op *Op, detail string) *Conflict {
	return m.RecordConflict(op, nil, nil, ConflictReport{Detail: detail})
}

// runs returns for how many runs an op stays contended.
func (m testRegistry) runs(op *Op) (n int) {
	for m.NewTicket(op, nil) != nil {
		n++
	}
	return n
}

func TestScoreDecaysWithRuns(t *testing.T) {
	m, op := newTestRegistry(), opOf("update", 1)
	assert.True(t, m.Empty())
	m.conflict(op, "")
	assert.Zero(t, m.runs(opOf("update", 2)))
	assert.Equal(t, exactPenalty, m.runs(op))

	for range 100 {
		m.NewTicket(op, nil)
	}
	m.conflict(op, "")
	assert.Zero(t, m.runs(op), "a rare conflict is tolerated")

	for range 1000 {
		m.conflict(op, "")
	}
	assert.Equal(t, maxScore, m.runs(op))
}

func TestShapeKeepsWhatItsConflictsHaveInCommon(t *testing.T) {
	m := newTestRegistry()
	for amount := range toleratedConflicts + 1 {
		assert.False(t, m.IsContended(opOf("update", 99, "hot")))
		m.conflict(opOf("update", amount, "hot"), "")
	}
	assert.True(t, m.IsContended(opOf("update", 99, "hot")))
	assert.False(t, m.IsContended(opOf("update", 99, "cold")))
	assert.False(t, m.IsContended(opOf("delete", 99, "hot")))
	assert.Equal(t, shapeWarmupRuns+2*shapePenalty, m.runs(opOf("update", 99, "hot")))
}

// runWithConflicts runs transactions, of which a share conflicts. It returns how many found their work contended.
func (m testRegistry) runWithConflicts(runs, percent, tenants int) (contended int) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range runs {
		op := txOf("select set_config('app.tenant', $1, true)", rng.IntN(tenants))
		if m.NewTicket(op, nil) != nil {
			contended++
		}
		if rng.IntN(100) < percent {
			m.conflict(op, "")
		}
	}
	return contended
}

func TestOnlyFrequentConflictsMakeTransactionsContended(t *testing.T) {
	for _, tenants := range []int{1, 5, 1000} {
		synctest.Test(t, func(t *testing.T) {
			m := newTestRegistry()
			assert.Zero(t, m.runWithConflicts(20_000, 8, tenants), "%d tenants", tenants)
			assert.Greater(t, m.runWithConflicts(200, 50, tenants), 100, "%d tenants", tenants)
			m.runWithConflicts(2*maxScore, 0, tenants)
			assert.Zero(t, m.runWithConflicts(2000, 8, tenants), "%d tenants, after the contention", tenants)
		})
	}
}

func TestOnlyRepeatedRetriesOfRareConflictsShareALimiter(t *testing.T) {
	m, op := newTestRegistry(), txOf("set local")
	var first, second *Conflict
	for retry := range maxSoloRetries + 1 {
		first, second = m.RecordConflict(op, nil, first, ConflictReport{}), m.RecordConflict(op, nil, second, ConflictReport{})
		assert.Equal(t, retry == maxSoloRetries, first.limiter == second.limiter, "retry %d", retry)
		assert.Nil(t, m.NewTicket(op, nil))
	}
}

func TestOnlyFrequentDeadlocksMakeWorkContended(t *testing.T) {
	m, op := newTestRegistry(), txOf("set local")
	var last *Conflict
	for range toleratedConflicts + 1 {
		assert.False(t, m.IsContended(op))
		ticket := m.NewTicket(op, last)
		if last != nil {
			assert.NoError(t, ticket.Wait(t.Context(), time.Time{}))
		}
		last = m.RecordConflict(op, ticket, last, ConflictReport{Deadlock: true})
		ticket.Release()
	}
	assert.True(t, m.IsContended(op))
}

func TestRowJoinsStatements(t *testing.T) {
	m := newTestRegistry()
	const detail = `Conflict on table "t", key (id)=(%d): transaction 2.1/99 is committing it.`
	first, second, other := m.conflict(opOf("a"), fmt.Sprintf(detail, 1)), m.conflict(opOf("b"), fmt.Sprintf(detail, 1)), m.conflict(opOf("c"), fmt.Sprintf(detail, 2))
	assert.Same(t, first.limiter, second.limiter)
	assert.NotSame(t, first.limiter, other.limiter)
	assert.Equal(t, `table "t", key (id)=(1)`, m.NewTicket(opOf("b"), nil).Row)
}

func TestEntriesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, op := newTestRegistry(), opOf("update")
		m.conflict(op, "")
		time.Sleep(entryTTL - 1)
		assert.NotNil(t, m.NewTicket(op, nil))
		assert.Equal(t, 1, m.Len())
		time.Sleep(time.Nanosecond)
		assert.Nil(t, m.NewTicket(op, nil))
		assert.Zero(t, m.Len())
		assert.True(t, m.Empty())
	})
}

func TestRegistryIsBounded(t *testing.T) {
	m, used := newTestRegistry(), opOf("used")
	m.conflict(used, "")
	var running sync.WaitGroup
	for g := range 4 {
		running.Go(func() { // ends after its rounds
			for i := range maxEntries {
				m.conflict(opOf("update", g, i), "")
				assert.True(t, m.IsContended(opOf("used")), "what is used stays")
			}
		})
	}
	running.Wait()
	assert.Len(t, m.entries, maxEntries)
	assert.Equal(t, maxEntries, m.lru.Len())
}
