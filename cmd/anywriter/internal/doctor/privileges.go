package doctor

import (
	"cmp"
	"context"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/engine"
)

// isUnchecked reports whether the driver keeps writes from a node because the role may not check the writers.
func isUnchecked(n status.Node) bool { return strings.Contains(n.Note, "the role lacks a privilege") }

var uncheckedWriters = problem("Several servers take writes, and the driver can't tell the right one, so none gets any.",
	"Grant the privileges above, or list only the primary and its standbys. If the servers replicate to each other, set engine=mesh.")

// privileges finds the checks that such a node refuses.
func (e *examination) privileges(ctx context.Context, n status.Node) (out []Finding) {
	if !isUnchecked(n) {
		return nil
	}
	profile, _ := engine.ByName(n.Engine)
	for _, check := range []struct{ fact, query string }{
		{"identity", profile.Identity}, {"timeline", profile.History}, {"subscriptions", cmp.Or(profile.ProgressFallback, profile.Progress)},
	} {
		// The server checks only the privileges of the columns that are used.
		if _, err := e.observer.Ask(ctx, n.Addr, "select length(q::text) from ("+check.query+") q"); err != nil {
			out = append(out, problem("It doesn't tell this role its "+check.fact+".",
				"Grant the role EXECUTE on the function, or SELECT on the table, that the error names. Then run doctor again.").quoting(err))
		}
	}
	return out
}
