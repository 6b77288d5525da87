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

// Explain explains the last statement of a checkout: its class, the nodes among
// which the driver could choose and why it took the one, the attempts, the
// outcome, and the state of the session. It asks no server and changes nothing.
// Statements of the *sql.DB itself have no *sql.Conn to ask; their errors are
// explained by ExplainError.
func Explain(on *sql.Conn) (Explanation, error) {
	ctx, cancel := context.WithTimeout(context.Background(), withConnTimeout)
	defer cancel()
	var x Explanation
	if err := withConn(ctx, on, func(c *conn) { x = c.Explain() }); err != nil {
		return x, fmt.Errorf("anywriter: Explain: %w", err)
	}
	return x, nil
}

// ExplainError explains the statement that ended in an error of the driver's,
// wrapped or not; it reports false for any other error.
func ExplainError(err error) (Explanation, bool) { return cluster.ExplainError(err) }
