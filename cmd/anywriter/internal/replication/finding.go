package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/sqlstate"
)

// Query runs a query for one value on a server. It leaves value unchanged if there is no row.
type Query func(ctx context.Context, addr, sql string, value any) error

// Cluster is what the driver knows of the listed nodes.
type Cluster struct {
	// Servers has the nodes that answer, and that have PostgreSQL's catalogs of replication.
	Servers []Server
	// Silent has the addresses of the nodes that neither answer nor refuse.
	Silent []string
	// IsMesh is set if each server should get all changes of the others.
	IsMesh bool
}

// Server is a node that answers.
type Server struct {
	Addr, Engine string
	// GetsWrites is set if the driver sends writes there, and IsReadOnly if it never would.
	GetsWrites, IsReadOnly bool
}

// Finding is a fault of one node. What and Remedy are sentences.
type Finding struct {
	Node   string `json:"node"`
	What   string `json:"what"`
	Remedy string `json:"remedy"`
	// SQL has the statements that Remedy refers to, for one session on the node.
	SQL []string `json:"sql,omitempty"`
	// LacksRows is set if the node misses changes that its lag doesn't show.
	LacksRows bool `json:"-"`
	// isGuess is set for a problem that the role can only infer.
	isGuess bool
}

// Summary returns the finding in one line, without SQL.
func (f Finding) Summary() string { return f.Node + ": " + f.What + " " + f.Remedy }

// String returns the whole finding in one line.
func (f Finding) String() string { return strings.Join(append([]string{f.Summary()}, f.SQL...), " ") }

// Script returns the lines that show SQL to a person, or nil.
func (f Finding) Script() []string { return Script(f.Node, f.SQL) }

// Script returns some statements below a comment that names their server, or nil if there are none.
func Script(addr string, statements []string) []string {
	if len(statements) == 0 {
		return nil
	}
	return append([]string{"-- On " + addr + ":"}, statements...)
}

// Findings is the result of a check. A warning may be intended, or says what couldn't be checked.
type Findings struct{ Problems, Warnings []Finding }

// Certain returns the findings with each inferred problem as a warning. It is for a command that
// refuses to work after a problem.
func (f Findings) Certain() Findings {
	out := Findings{Warnings: slices.Clone(f.Warnings)}
	for _, p := range f.Problems {
		if p.isGuess {
			out.Warnings = append(out.Warnings, p)
		} else {
			out.Problems = append(out.Problems, p)
		}
	}
	return out
}

func (f *Findings) problem(node, what, remedy string) {
	f.Problems = append(f.Problems, Finding{Node: node, What: what, Remedy: remedy})
}

func (f *Findings) warn(node, what, remedy string) {
	f.Warnings = append(f.Warnings, Finding{Node: node, What: what, Remedy: remedy})
}

// unchecked warns that a query has failed, unless the server lacks the feature that it asks about.
func (f *Findings) unchecked(node, subject string, err error) {
	var refusal *pgconn.PgError
	remedy := "Run the command again."
	if errors.As(err, &refusal) && sqlstate.IsLastingRefusal(refusal.Code) {
		if refusal.Code != sqlstate.InsufficientPrivilege {
			return
		}
		err, remedy = refusal, "Run the command with a role that has this privilege."
	}
	f.warn(node, fmt.Sprintf("%s couldn't be checked: %v.", subject, err), remedy)
}
