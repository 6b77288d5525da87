package contention

import (
	"database/sql"
	"database/sql/driver"
	"hash/maphash"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
)

func TestFutile(t *testing.T) {
	for name, c := range map[string]struct {
		facts  raiseFacts
		futile bool
	}{
		"first conflict":                {raiseFacts{repeats: 1}, false},
		"five with one input":           {raiseFacts{repeats: 5, elapsed: 100 * time.Millisecond}, false},
		"six with one input":            {raiseFacts{repeats: 6}, true},
		"two slow ones":                 {raiseFacts{repeats: 2, elapsed: time.Minute}, false},
		"three slow ones":               {raiseFacts{repeats: 3, elapsed: time.Second}, true},
		"changing input":                {raiseFacts{repeats: 1, changes: 23}, false},
		"changing input, no success":    {raiseFacts{repeats: 1, changes: 24}, true},
		"transient with changing input": {raiseFacts{repeats: 1, changes: 1000, transient: true}, false},
		"transient with one input":      {raiseFacts{repeats: 23, elapsed: time.Minute, transient: true}, false},
		"transient, but never succeeds": {raiseFacts{repeats: 24, transient: true}, true},
	} {
		assert.Equal(t, c.futile, c.facts.futile(), name)
	}
}

func TestIsRaised(t *testing.T) {
	const frame = "PL/pgSQL function save(integer,integer) line 3 at "
	for _, c := range []struct {
		routine, where string
		raised         bool
	}{
		{"exec_stmt_raise", "", true},
		{"", frame + "RAISE", true},
		{"pgfdw_report_error", frame + "RAISE\nremote SQL command: UPDATE t SET n = 1", true},
		{"ExecUpdate", "", false},
		{"ExecUpdate", "SQL statement \"update t set note = 'a RAISE b'\"\n" + frame + "SQL statement", false},
		{"ExecUpdate", "SQL function \"bump\" statement 1\n" + frame + "RAISE", false},
	} {
		assert.Equal(t, c.raised, pgerr.IsRaised(&pgconn.PgError{Routine: c.routine, Where: c.where}), "%+v", c)
	}
}

// privateValuer has no exported field.
type privateValuer struct{ version int }

func (v privateValuer) Value() (driver.Value, error) { return int64(v.version), nil }

type panickingValuer struct{}

func (panickingValuer) Value() (driver.Value, error) { panic("no value") }

// guardedDocument could take a lock in its method.
type guardedDocument struct{ Fields map[string]int }

func (*guardedDocument) MarshalJSON() ([]byte, error) { return nil, nil }

func TestStatementHash(t *testing.T) {
	seed := maphash.MakeSeed()
	hash := func(arg any) uint64 { return (&Statement{SQL: "select", Args: []any{arg}}).hash(seed, 0) }
	type document struct {
		Version *int
		Self    *document
	}
	for name, arg := range map[string]func(version int) any{
		"int":            func(v int) any { return v },
		"pointer":        func(v int) any { return &v },
		"time":           func(v int) any { return time.Unix(0, int64(v)) },
		"long text":      func(v int) any { return strings.Repeat("x", 1000) + string(rune(v)) },
		"bytes":          func(v int) any { return []byte{0, byte(v)} },
		"slice":          func(v int) any { return []int{0, v} },
		"map":            func(v int) any { return pgx.NamedArgs{"a": nil, "b": "x", "c": 1.5, "version": v} },
		"Valuer":         func(v int) any { return &sql.NullInt64{Int64: int64(v), Valid: true} },
		"private fields": func(v int) any { return privateValuer{v} },
		"cyclic struct": func(v int) any {
			d := &document{Version: &v}
			d.Self = d
			return d
		},
	} {
		assert.Equal(t, hash(arg(1)), hash(arg(1)), name)
		assert.NotEqual(t, hash(arg(1)), hash(arg(2)), name)
	}
	guarded := func(n int) any { return []guardedDocument{{map[string]int{"n": n}}} }
	assert.Equal(t, hash(guarded(1)), hash(guarded(2)), "only its method may read it")
	assert.NotPanics(t, func() { hash(panickingValuer{}) })
	assert.Equal(t, hash(nil), hash((*sql.NullInt64)(nil)))

	batch := func(version int) uint64 {
		b := new(pgx.Batch)
		b.Queue("select 1")
		b.Queue("select $1", version)
		return (&Statement{Batch: b}).hash(seed, 0)
	}
	assert.NotEqual(t, batch(1), batch(2))
}
