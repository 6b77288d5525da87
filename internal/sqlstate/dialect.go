package sqlstate

import (
	"slices"
	"strings"
)

// Dialect is what the errors of one engine mean where that differs from
// PostgreSQL. The zero value is PostgreSQL. It is a value: share it freely, and
// don't change what Conflicts refers to.
type Dialect struct {
	// Conflicts are codes that mean what 40001 means, as an SQLSTATE or, in
	// parentheses, in an error's message.
	Conflicts []string
	// Credentials are codes with which a server refuses the credential of a login,
	// beside those of class 28.
	Credentials []string
	// ReadOnlyRoutines are the server's routines that refuse a write because the node
	// takes none, with an error whose code doesn't say so.
	ReadOnlyRoutines []string
	// FaultsInDoubt is set if an error of class 58 or XX that answers a commit
	// (an explicit one, or that of a statement outside a transaction) may also
	// come after the commit: a time-out between nodes, for example.
	FaultsInDoubt bool
	// Unavailable are parts of the messages with which XX000 reports a temporary fault.
	Unavailable []string
	// NotOnline begins the messages of a node that refuses every transaction.
	NotOnline []string
	// BeginRoutine raises such an error when a transaction begins.
	BeginRoutine string
	// Rejected, Interrupted and Undecided begin the messages of a commit that another node has
	// refused, that the failure of another node has rolled back, and that the nodes decide later.
	Rejected, Interrupted, Undecided []string
}

// isConflict finds the dialect's own codes.
func (d *Dialect) isConflict(f Facts) bool {
	if d == nil {
		return false
	}
	for _, code := range d.Conflicts {
		if f.Code == code || strings.Contains(f.Message, "("+code+")") {
			return true
		}
	}
	return false
}

// refusesCredential reports whether a server's answer to a login is about the
// credential. An error of the network has no code.
func (d *Dialect) refusesCredential(f Facts) bool {
	return d != nil && slices.Contains(d.Credentials, f.Code)
}

// refusesWrites reports whether the routine that has raised an error is one that
// refuses every write.
func (d *Dialect) refusesWrites(f Facts) bool {
	return d != nil && slices.Contains(d.ReadOnlyRoutines, f.Routine)
}

// isUnavailable reports whether an error's message is that of a temporary fault.
func (d *Dialect) isUnavailable(f Facts) bool {
	return d != nil && slices.ContainsFunc(d.Unavailable, func(text string) bool { return strings.Contains(f.Message, text) })
}

// faultInDoubt reports whether a fault may hide a commit.
func (d *Dialect) faultInDoubt(f Facts) bool {
	return d != nil && d.FaultsInDoubt && (f.Phase == PhaseCommit || !f.InTx)
}

// IsNotOnline reports whether a message says that the node refuses every transaction.
func (d *Dialect) IsNotOnline(message string) bool {
	return d != nil && hasAnyPrefix(message, d.NotOnline)
}

// refusedNextTx reports whether a node that isn't online may have committed, and then refused a
// new transaction, as with COMMIT AND CHAIN.
func (d *Dialect) refusedNextTx(f Facts) bool {
	return d.IsNotOnline(f.Message) && f.Routine == d.BeginRoutine
}

func (d *Dialect) isRejected(f Facts) bool { return d != nil && hasAnyPrefix(f.Message, d.Rejected) }

func (d *Dialect) isInterrupted(f Facts) bool {
	return d != nil && hasAnyPrefix(f.Message, d.Interrupted)
}

func (d *Dialect) isUndecided(f Facts) bool { return d != nil && hasAnyPrefix(f.Message, d.Undecided) }

func hasAnyPrefix(message string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(message, prefix) })
}
