package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// overloads knows the application's volatile functions that have the name of a built-in
// one, such as log(text, text). A text that calls one looks like a read. The catalog is
// asked only when that matters: before such a read is run twice, or reported as without
// effect. The zero value knows none, and it is safe for concurrent use.
type overloads struct {
	last atomic.Pointer[overloaded]
}

// overloaded is one answer of the catalog.
type overloaded struct {
	names []stmtclass.Names
	asked int64 // when, by the cluster's clock
}

const overloadsSQL = "select p.proname from pg_catalog.pg_proc p, pg_catalog.pg_namespace n " +
	"where p.provolatile = 'v' and n.oid = p.pronamespace and n.nspname <> 'pg_catalog'"

// errOverloaded explains the unknown outcome of work that looked like a read.
var errOverloaded = errors.New("it may have called a volatile function of the application that has the name of a built-in one; " +
	"write pg_catalog before a built-in function, or use WithReadOnly")

// overloadsFor is how long an answer serves where many operations may ask at once: for
// hedges, and after deadlines, which pass when the servers are overloaded.
const overloadsFor = time.Second

// since reports whether the last answer is to a question that was asked at or after a time.
func (v *overloads) since(at int64) bool {
	last := v.last.Load()
	return last != nil && last.asked >= at
}

// among reports whether the last answer has one of the called names.
func (v *overloads) among(calls stmtclass.Names) bool {
	last := v.last.Load()
	return last != nil && slices.ContainsFunc(last.names, calls.MayHave)
}

// ask reads the catalog. A server that lacks it, or hides it, counts as having no overloads.
func (v *overloads) ask(ctx context.Context, conn *pgconn.PgConn, now int64) error {
	result := conn.ExecParams(ctx, overloadsSQL, nil, nil, nil, nil).Read()
	if code := pgerr.Code(result.Err); result.Err != nil && !strings.HasPrefix(code, "42") && code != "0A000" {
		return result.Err
	}
	answer := &overloaded{asked: now}
	for _, row := range result.Rows {
		if len(row) == 1 && stmtclass.NameOf(row[0]) != 0 {
			answer.names = append(answer.names, stmtclass.NameOf(row[0]))
		}
	}
	v.last.Store(answer)
	return nil
}
