package native

import (
	"errors"

	"github.com/jackc/pgx/v5"
)

// pgx may add methods to its interfaces in a minor release. So that the driver still builds, each
// of its types embeds the interface, with a value of pgx's own that has already failed. A new
// method then runs on that value: it reports errNewMethod if it can, and leaves the real result alone.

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
