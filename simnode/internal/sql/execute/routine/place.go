package routine

import (
	"errors"
	"fmt"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
)

// place is where an activation stands.
type place struct {
	stmt    plpgsql.Stmt
	line    int        // of the declaration that is worked on; 0: that of stmt
	doing   string     // what is done instead of a statement
	running *statement // the SQL that runs
	number  int        // of the statement of a function in SQL
}

// where gives the lines of the context for an activation, the innermost first.
func (a *activation) where() []string {
	if a.fn.body == nil {
		if a.place.number == 0 {
			return []string{"SQL function \"" + a.fn.Name + "\" during startup"}
		}
		return []string{fmt.Sprintf("SQL function \"%s\" statement %d", a.fn.Name, a.place.number)}
	}
	var out []string
	if a.place.running != nil {
		out = append(out, a.place.running.line())
	}
	return append(out, a.functionLine())
}

func (a *activation) functionLine() string {
	p := &a.place
	line := p.line
	if line == 0 && p.stmt != nil {
		line = p.stmt.Line()
	}
	switch {
	case p.doing != "" && line > 0:
		return fmt.Sprintf("PL/pgSQL function %s line %d %s", a.fn.name, line, p.doing)
	case p.doing != "":
		return fmt.Sprintf("PL/pgSQL function %s %s", a.fn.name, p.doing)
	case p.stmt != nil:
		return fmt.Sprintf("PL/pgSQL function %s line %d at %s", a.fn.name, line, p.stmt.What())
	}
	return "PL/pgSQL function " + a.fn.name
}

// thrown is an error that RAISE has raised anew: its context is complete.
type thrown struct{ err *sqlerr.Error }

// Error implements error.
func (t *thrown) Error() string { return t.err.Error() }

// Unwrap gives the error itself.
func (t *thrown) Unwrap() error { return t.err }

// leaving adds the activation to the context of an error that leaves it.
func (a *activation) leaving(err error) error {
	e, again := (*sqlerr.Error)(nil), (*thrown)(nil)
	if errors.As(err, &again) || !errors.As(err, &e) {
		return err
	}
	copied := *e
	copied.Where = joinLines(e.Where, a.functionLine())
	return &copied
}

// sqlError does the same for a function in SQL. A place in a statement is one in the body.
func (a *activation) sqlError(err error) error {
	e, again := (*sqlerr.Error)(nil), (*thrown)(nil)
	if errors.As(err, &again) || !errors.As(err, &e) {
		return err
	}
	copied := *e
	if e.Position > 0 {
		copied.InternalPosition, copied.InternalQuery, copied.Position = e.Position, a.fn.Body, 0
	}
	copied.Where = joinLines(e.Where, a.where()[0])
	return &copied
}
