package native

import (
	"errors"

	"github.com/jackc/pgx/v5"
)

// pgx may add methods to its interfaces in a minor release. So that the driver still builds, each
// of its types embeds the interface, with a value of pgx's own that has already failed. A new
// method then runs on that value: it reports errNewMethod if it can, and leaves the real result alone.
//
// A new method of Tx behaves as on an ended transaction, which reports pgx.ErrTxClosed. A method without an error
// result returns what pgx returns in that state, also if a function such as pgx.CollectRows calls it.
// TestPgxWithNewMethods runs the driver with such a copy of pgx, and TestKnownMethodsAreImplemented fails if the
// version in go.mod has a method that the driver lacks. The interfaces that applications implement, such as
// tracers, need no such care: pgx can't extend them within a major version.

var errNewMethod = errors.New("anywriter: this version of the driver doesn't support this method of pgx; upgrade anywriter")

// All results share these values. They are closed, so their methods have nothing to change.
var (
	fallbackBatch   = failedResults()
	fallbackRows, _ = failedResults().Query()
	fallbackRow     = failedResults().QueryRow()
)

func failedResults() pgx.BatchResults {
	results := pgx.FailedBatchResults(new(pgx.Batch), errNewMethod)
	_ = results.Close() // returns errNewMethod
	return results
}
