package ast

// Parameter is a parameter of a function, a procedure or an aggregate.
type Parameter struct {
	At
	Name string // "" if none was given
	// Mode is i, o, b for INOUT, v for VARIADIC, and t for a column of RETURNS TABLE.
	Mode       byte
	Type       TypeName
	Default    Expr
	DefaultSQL string // the default as text
}

// RoutineName names a function, a procedure or an aggregate.
type RoutineName struct {
	At
	Schema, Name string
	// Args are the types of the arguments for input, and All those of all parameters.
	// HasArgs is false if none were written.
	Args, All []TypeName
	HasArgs   bool
}

// RoutineOptions are the clauses that CREATE FUNCTION and ALTER FUNCTION share. What was
// not written is zero.
type RoutineOptions struct {
	Volatility byte // i, s or v
	Strict     *bool
	Definer    *bool // SECURITY DEFINER
	Leakproof  *bool
	Parallel   string
	Cost, Rows string
	Settings   []*Set
}

// CreateRoutine is CREATE FUNCTION and CREATE PROCEDURE.
type CreateRoutine struct {
	RoutineOptions
	Name      RoutineName // without arguments
	Procedure bool
	Replace   bool
	Params    []Parameter
	Returns   *TypeName // nil without RETURNS
	Language  string    // "" without LANGUAGE
	Body      []string  // of AS; a second one names a symbol of a library
	// BodyAt is the place of the body's first character in the query string, 0 if its
	// text isn't the one written.
	BodyAt int32
	// Atomic says that Body is the text of BEGIN ATOMIC … END or RETURN.
	Atomic bool
	Return bool // Return is set if the body is a RETURN
}

// AlterRoutine is ALTER FUNCTION, PROCEDURE and ROUTINE with clauses.
type AlterRoutine struct {
	RoutineOptions
	Kind string // FUNCTION, PROCEDURE or ROUTINE
	Name RoutineName
}

// DropRoutine is DROP FUNCTION, PROCEDURE, ROUTINE and AGGREGATE.
type DropRoutine struct {
	Kind     string // as SQL writes it
	Names    []RoutineName
	IfExists bool
	Cascade  bool
}

// Do is DO.
type Do struct {
	Language string // "" without LANGUAGE
	Body     string
	BodyAt   int32 // as in CreateRoutine
}

// Call is CALL.
type Call struct{ Func *Func }

// CreateAggregate is CREATE AGGREGATE.
type CreateAggregate struct {
	Name    RoutineName
	Params  []Parameter
	Replace bool
	// Options are those of its definition by their names in lower case, as text; a name of
	// a function or a type has its schema before a dot, each part quoted if it must be.
	Options map[string]string
	State   TypeName // of STYPE
}

// CreateTrigger is CREATE TRIGGER.
type CreateTrigger struct {
	Name       string
	Replace    bool
	Table      TableName
	Function   Name
	Args       []string
	Timing     string   // BEFORE, AFTER or INSTEAD OF
	Events     []string // INSERT, DELETE, UPDATE, TRUNCATE, in this order
	Columns    []string // of UPDATE OF
	EachRow    bool
	When       Expr
	WhenSQL    string
	Old, New   string // names of the transition tables
	Constraint bool
	Deferrable bool
	Deferred   bool
}

// DropTrigger is DROP TRIGGER.
type DropTrigger struct {
	Name     string
	Table    TableName
	IfExists bool
	Cascade  bool
}

func (*CreateRoutine) command()   {}
func (*AlterRoutine) command()    {}
func (*DropRoutine) command()     {}
func (*Do) command()              {}
func (*Call) command()            {}
func (*CreateAggregate) command() {}
func (*CreateTrigger) command()   {}
func (*DropTrigger) command()     {}

// Tag implements Definition.
func (c *CreateRoutine) Tag() string {
	if c.Procedure {
		return "CREATE PROCEDURE"
	}
	return "CREATE FUNCTION"
}

// Tag implements Definition.
func (a *AlterRoutine) Tag() string { return "ALTER " + a.Kind }

// Tag implements Definition.
func (d *DropRoutine) Tag() string { return "DROP " + d.Kind }

// Tag implements Definition.
func (*Do) Tag() string { return "DO" }

// Tag implements Definition.
func (*Call) Tag() string { return "CALL" }

// Tag implements Definition.
func (*CreateAggregate) Tag() string { return "CREATE AGGREGATE" }

// Tag implements Definition.
func (*CreateTrigger) Tag() string { return "CREATE TRIGGER" }

// Tag implements Definition.
func (*DropTrigger) Tag() string { return "DROP TRIGGER" }

// EventTrigger is CREATE EVENT TRIGGER, and ALTER EVENT TRIGGER with ENABLE or DISABLE.
type EventTrigger struct {
	Verb     string // CREATE or ALTER
	Name     string
	Event    string
	Filters  []EventFilter
	Function Name
	Enabled  byte // the letter of pg_event_trigger.evtenabled
}

// EventFilter is one condition in WHEN of an event trigger.
type EventFilter struct {
	Variable string
	Values   []string
}

func (*EventTrigger) command() {}

// Tag implements Definition.
func (n *EventTrigger) Tag() string { return n.Verb + " EVENT TRIGGER" }
