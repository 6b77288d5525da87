package driver

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/anywriter/anywriter/cluster"
)

// Explanation says what the driver did with a statement and why; see
// [cluster.Explanation]. Print it with its String method.
type Explanation = cluster.Explanation

// Explain describes the last statement that ran on a sql.Conn: how the driver classified it, which
// nodes the driver could choose from and why it chose the node that it did, the attempts, the
// outcome, and the state of the session. Explain sends nothing to a server and changes nothing.
//
// A statement that ran directly on a sql.DB has no sql.Conn. If such a statement fails, pass its
// error to [ExplainError].
func Explain(on *sql.Conn) (Explanation, error) {
	ctx, cancel := context.WithTimeout(context.Background(), withConnTimeout)
	defer cancel()
	var x Explanation
	if err := withConn(ctx, on, func(c *conn) { x = c.Explain() }); err != nil {
		return x, fmt.Errorf("anywriter: Explain: %w", err)
	}
	return x, nil
}

// ExplainError returns the [Explanation] of the statement that failed with err. The result is valid
// if err is or wraps an error of this driver. For any other error, ExplainError reports false.
func ExplainError(err error) (Explanation, bool) { return cluster.ExplainError(err) }
