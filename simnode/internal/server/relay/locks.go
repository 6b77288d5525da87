package relay

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/simnode/hook"
)

// prepareLocks gives, for each session, its advisory locks and the sessions that it waits for.
const prepareLocks = `prepare locks(int[]) as
	select pid, coalesce(held, 0), array_to_string(pg_blocking_pids(pid) || pg_safe_snapshot_blocking_pids(pid), ' ')
	from unnest($1) pid
	left join (select pid, count(*) held from pg_locks where locktype = 'advisory' and granted group by pid) l using (pid);`

// Locks tells what some sessions hold, and which of them wait for each other. A wait for any other
// session of the server doesn't count.
func (s *Server) Locks(ctx context.Context, pids []uint32) (hook.Locks, error) {
	var results []*pgconn.Result
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(pids), "[]"), " ", ",")
	err := s.observe(ctx, s.Database(), func(conn *pgconn.PgConn) (err error) {
		results, err = conn.Exec(ctx, "execute locks('{"+list+"}')").ReadAll()
		return err
	})
	if err != nil {
		return hook.Locks{}, err
	}
	locks := hook.Locks{Waiting: map[uint32][]uint32{}, Advisory: map[uint32]int{}}
	for _, row := range results[0].Rows {
		pid := number(string(row[0]))
		if held := number(string(row[1])); held > 0 {
			locks.Advisory[pid] = int(held)
		}
		var others []uint32
		for other := range strings.FieldsSeq(string(row[2])) {
			if n := number(other); n != 0 && slices.Contains(pids, n) {
				others = append(others, n)
			}
		}
		if slices.Sort(others); others != nil {
			locks.Waiting[pid] = slices.Compact(others)
		}
	}
	return locks, nil
}

// number reads an integer that the server has written.
func number(text string) uint32 {
	n, _ := strconv.ParseUint(text, 10, 32)
	return uint32(n)
}
