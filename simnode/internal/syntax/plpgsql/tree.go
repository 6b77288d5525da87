package plpgsql

// Function is the body of a function.
type Function struct {
	Body *Block
	// Variables are all variables, those of inner blocks too, by their Index.
	Variables []*Variable
	// Conflict is what #variable_conflict says: "error", "use_variable" or "use_column".
	Conflict string
	// Exprs are all pieces of SQL.
	Exprs []*Expr
}

// Type is a type as written.
type Type struct {
	// SQL is the text of a type; "" for record and for those that follow.
	SQL string
	// Row is the table of name%ROWTYPE, Column the column of table.column%TYPE, each with
	// its qualifiers, and Like the variable of variable%TYPE.
	Row, Column []string
	Like        *Variable
	// Place is where the type stands in the body, in characters from 1.
	Place int32
}

// Variable is a variable.
type Variable struct {
	Index     int
	Name      string
	Line      int
	Type      Type
	Collation string // of COLLATE, "" without
	Constant  bool
	NotNull   bool
	Default   *Expr
	Cursor    *Cursor // of one declared as a cursor
	// ExprsBefore is how many of the function's Exprs stand before the declaration.
	ExprsBefore int
	// Given says that the caller sets the variable: parameters, found, new and the like.
	Given bool
}

// Cursor is the query of a cursor variable.
type Cursor struct {
	Args   []*Variable
	Query  *Expr
	Scroll Scroll
}

// Scroll is the SCROLL option of a cursor. If neither field is set, the plan decides.
type Scroll struct{ Yes, No bool }

// ExprKind says what a piece of SQL is.
type ExprKind uint8

// The kinds.
const (
	ExprValue     ExprKind = iota // an expression
	ExprStatement                 // a whole statement
)

// Expr is a piece of SQL with the variables that it sees.
type Expr struct {
	Kind  ExprKind
	Text  string
	At    int // where it begins in the body, in bytes
	Scope *Scope
}

// Target is something that can be assigned to: a variable, or a part of one.
type Target struct {
	Variable *Variable
	Steps    []Step
}

// Step is a field, or a subscript [Low] or, with Slice, [Low:High].
type Step struct {
	Field     string
	Low, High *Expr
	Slice     bool
}

// Stmt is a statement.
type Stmt interface {
	// Line is the line of the body, from 1.
	Line() int
	// What names the statement in CONTEXT.
	What() string
}

type at int

// Line implements Stmt.
func (a at) Line() int { return int(a) }

// The statements. A label is "" if none was given.
type (
	// Block is BEGIN … END.
	Block struct {
		at
		Label    string
		Declared []*Variable
		Body     []Stmt
		Handlers []Handler // of EXCEPTION
		// State and Message are sqlstate and sqlerrm in the handlers; nil without any.
		State, Message *Variable
	}
	// Handler is WHEN of EXCEPTION. Conditions are SQLSTATEs, or names in lower case.
	Handler struct {
		Conditions []Condition
		Body       []Stmt
	}
	// Condition is a SQLSTATE or the name of one or more.
	Condition struct{ Code, Name string }

	// Assign is an assignment.
	Assign struct {
		at
		Target Target
		Value  *Expr
	}
	// If is IF with all its branches.
	If struct {
		at
		Branches []Branch
		Else     []Stmt
	}
	// Branch is a condition with what it leads to.
	Branch struct {
		Cond *Expr
		Body []Stmt
	}
	// Case is CASE. With a Value each condition is a list of values to compare it with.
	Case struct {
		at
		Value    *Expr
		Held     *Variable // which the conditions read
		Branches []Branch
		HasElse  bool
		Else     []Stmt
	}
	// Loop is LOOP, and WHILE with a Cond.
	Loop struct {
		at
		Label string
		Cond  *Expr
		Body  []Stmt
	}
	// ForRange is FOR over integers.
	ForRange struct {
		at
		Label    string
		Variable *Variable
		From, To *Expr
		By       *Expr // nil: 1
		Reverse  bool
		Body     []Stmt
	}
	// ForQuery is FOR over the rows of a query, of EXECUTE or of a cursor.
	ForQuery struct {
		at
		Label  string
		Into   []Target
		Source Source
		Cursor *Variable
		Args   *Expr // of the cursor, as a list
		Body   []Stmt
	}
	// ForEach is FOREACH.
	ForEach struct {
		at
		Label string
		Into  []Target
		Slice int
		Array *Expr
		Body  []Stmt
	}
	// Exit is EXIT and CONTINUE.
	Exit struct {
		at
		Continue bool
		Label    string
		When     *Expr
	}
	// Return is RETURN. Record is set for a variable that is returned as a whole.
	Return struct {
		at
		Value *Expr
	}
	// ReturnNext is RETURN NEXT.
	ReturnNext struct {
		at
		Value *Expr
	}
	// ReturnQuery is RETURN QUERY.
	ReturnQuery struct {
		at
		Source Source
	}
)

// Source is a query: text of SQL, or with Dynamic an expression for it.
type Source struct {
	Query   *Expr
	Dynamic bool
	Using   []*Expr
}

// More statements.
type (
	// SQL is a statement of SQL, PERFORM, EXECUTE and CALL.
	SQL struct {
		at
		Name   string // as CONTEXT has it
		Source Source
		Into   []Target
		Strict bool
	}
	// Raise is RAISE. Without anything it raises the present error anew.
	Raise struct {
		at
		Level     string // in capitals; EXCEPTION without one
		Again     bool
		Format    *string
		Condition *Condition
		Args      []*Expr
		Options   []RaiseOption
	}
	// RaiseOption is one entry of USING. Name is in lower case.
	RaiseOption struct {
		Name  string
		Value *Expr
	}
	// Assert is ASSERT.
	Assert struct {
		at
		Cond, Message *Expr
	}
	// Diagnostics is GET DIAGNOSTICS.
	Diagnostics struct {
		at
		Stacked bool
		Items   []DiagnosticsItem
	}
	// DiagnosticsItem is one of its assignments. Name is in lower case.
	DiagnosticsItem struct {
		Target Target
		Name   string
	}
	// Open is OPEN. Source is unset for a cursor with a query of its own.
	Open struct {
		at
		Cursor *Variable
		Args   *Expr
		Source Source
		Scroll Scroll
	}
	// Fetch is FETCH and MOVE.
	Fetch struct {
		at
		Cursor    *Variable
		Direction string // next, prior, first, last, absolute, relative, forward, backward
		Count     *Expr
		All       bool
		Move      bool
		Into      []Target
	}
	// Close is CLOSE.
	Close struct {
		at
		Cursor *Variable
	}
	// Null is NULL.
	Null struct{ at }
	// Transaction is COMMIT and ROLLBACK.
	Transaction struct {
		at
		Name  string
		Chain bool
	}
)

// What implements Stmt.
func (*Block) What() string { return "statement block" }

// What implements Stmt.
func (*Assign) What() string { return "assignment" }

// What implements Stmt.
func (*If) What() string { return "IF" }

// What implements Stmt.
func (*Case) What() string { return "CASE" }

// What implements Stmt.
func (l *Loop) What() string {
	if l.Cond != nil {
		return "WHILE"
	}
	return "LOOP"
}

// What implements Stmt.
func (*ForRange) What() string { return "FOR with integer loop variable" }

// What implements Stmt.
func (f *ForQuery) What() string {
	switch {
	case f.Cursor != nil:
		return "FOR over cursor"
	case f.Source.Dynamic:
		return "FOR over EXECUTE statement"
	}
	return "FOR over SELECT rows"
}

// What implements Stmt.
func (*ForEach) What() string { return "FOREACH over array" }

// What implements Stmt.
func (e *Exit) What() string {
	if e.Continue {
		return "CONTINUE"
	}
	return "EXIT"
}

// What implements Stmt.
func (*Return) What() string { return "RETURN" }

// What implements Stmt.
func (*ReturnNext) What() string { return "RETURN NEXT" }

// What implements Stmt.
func (*ReturnQuery) What() string { return "RETURN QUERY" }

// What implements Stmt.
func (s *SQL) What() string { return s.Name }

// What implements Stmt.
func (*Raise) What() string { return "RAISE" }

// What implements Stmt.
func (*Assert) What() string { return "ASSERT" }

// What implements Stmt.
func (d *Diagnostics) What() string {
	if d.Stacked {
		return "GET STACKED DIAGNOSTICS"
	}
	return "GET DIAGNOSTICS"
}

// What implements Stmt.
func (*Open) What() string { return "OPEN" }

// What implements Stmt.
func (f *Fetch) What() string {
	if f.Move {
		return "MOVE"
	}
	return "FETCH"
}

// What implements Stmt.
func (*Close) What() string { return "CLOSE" }

// What implements Stmt.
func (*Null) What() string { return "NULL" }

// What implements Stmt.
func (t *Transaction) What() string { return t.Name }
