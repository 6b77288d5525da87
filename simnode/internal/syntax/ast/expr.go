package ast

// At is a place in the query string: 1-based, in characters, 0 if unknown, as an
// ErrorResponse gives it.
type At int32

// Position returns the place.
func (a At) Position() int32 { return int32(a) }

// Expr is an expression.
type Expr interface {
	Position() int32
	expr()
}

// ConstKind says what a Const holds.
type ConstKind uint8

// The kinds of constants.
const (
	ConstUnknown ConstKind = iota
	ConstNull
	ConstInt    // digits that fit int4
	ConstNumber // any other number
	ConstString
	ConstBool // "t" or "f"
	ConstBits // b0110 or x1F
)

// Const is a literal.
type Const struct {
	At
	Kind ConstKind
	Text string
}

// Param is $N.
type Param struct {
	At
	N int
}

// ColumnRef is a column, perhaps qualified.
type ColumnRef struct {
	At
	Schema, Table, Name string
}

// Star is * or t.* in a list of targets.
type Star struct {
	At
	Schema, Table string
}

// Op is an operator call. Left is nil for a prefix operator.
type Op struct {
	At
	Schema      string // of OPERATOR(schema.name)
	Name        string
	Left, Right Expr
}

// Logic is AND or OR over two or more arguments.
type Logic struct {
	At
	Or   bool
	Args []Expr
}

// Not is NOT.
type Not struct {
	At
	Arg Expr
}

// IsNull is IS NULL and IS NOT NULL.
type IsNull struct {
	At
	Arg Expr
	Not bool
}

// IsBool is IS [NOT] TRUE, FALSE and UNKNOWN.
type IsBool struct {
	At
	Arg  Expr
	Want string // "TRUE", "FALSE", "UNKNOWN"
	Not  bool
}

// In is IN with a list.
type In struct {
	At
	Arg  Expr
	List []Expr
	Not  bool
}

// Between is BETWEEN.
type Between struct {
	At
	Arg, Low, High Expr
	Not, Symmetric bool
}

// Distinct is IS [NOT] DISTINCT FROM.
type Distinct struct {
	At
	Left, Right Expr
	Not         bool
}

// NullIf is NULLIF.
type NullIf struct {
	At
	Left, Right Expr
}

// Coalesce is COALESCE.
type Coalesce struct {
	At
	Args []Expr
}

// Extreme is GREATEST or LEAST.
type Extreme struct {
	At
	Least bool
	Args  []Expr
}

// Case is CASE. Arg is nil in the searched form, Else if there is none.
type Case struct {
	At
	Arg   Expr
	Whens []When
	Else  Expr
}

// When is one branch of a Case.
type When struct {
	At
	Cond, Result Expr
}

// Func is a function call, or an aggregate's or a window function's.
type Func struct {
	At
	Schema, Name string
	Args         []Expr // *NamedArg among them
	Star         bool   // count(*)
	Variadic     bool   // the last argument is an array for VARIADIC
	Distinct     bool
	OrderBy      []SortBy
	Within       bool // OrderBy is that of WITHIN GROUP
	Filter       Expr
	Over         *Window
	// Syntax is set if it was written in the standard's words, such as EXTRACT(… FROM …).
	Syntax bool
	// JSON is set for a constructor of SQL/JSON and for IS JSON, which has no Name.
	JSON *JSON
}

// NamedArg is name => value.
type NamedArg struct {
	At
	Name string
	Arg  Expr
}

// Window is a window, of WINDOW or of OVER. Of OVER name only Ref is set, and Plain.
type Window struct {
	At
	Name      string // that WINDOW gives it
	Ref       string // the window that it builds on
	Plain     bool   // OVER name, without parentheses
	Partition []Expr
	OrderBy   []SortBy
	Frame     *WindowFrame // nil: none was written
}

// FrameMode is what the bounds of a frame count.
type FrameMode uint8

// The modes.
const (
	FrameRange FrameMode = iota
	FrameRows
	FrameGroups
)

// BoundKind says where a frame begins or ends.
type BoundKind uint8

// The bounds, in their order.
const (
	BoundUnboundedPreceding BoundKind = iota
	BoundPreceding
	BoundCurrent
	BoundFollowing
	BoundUnboundedFollowing
)

// Exclusion is EXCLUDE of a frame.
type Exclusion uint8

// The exclusions.
const (
	ExcludeNone Exclusion = iota
	ExcludeCurrent
	ExcludeGroup
	ExcludeTies
)

// WindowFrame is the frame of a window.
type WindowFrame struct {
	Mode                   FrameMode
	Start, End             BoundKind
	StartOffset, EndOffset Expr
	Exclude                Exclusion
}

// AnyAll is op ANY (array) and op ALL (array).
type AnyAll struct {
	At
	Schema, Name string // the operator's
	Left         Expr
	Array        Expr
	All          bool
}

// SubKind says what a subquery in an expression is asked for.
type SubKind uint8

// The kinds.
const (
	SubUnknown SubKind = iota
	SubScalar
	SubExists
	SubAny // IN too
	SubAll
	SubArray // ARRAY(…)
)

// Subquery is a subquery in an expression. Left and Name (the operator's) are those of
// SubAny and SubAll.
type Subquery struct {
	At
	Kind         SubKind
	Left         Expr
	Schema, Name string // the operator's
	Query        *Select
}

// Array is ARRAY[…].
type Array struct {
	At
	Items []Expr
}

// Row is ROW(…) and (a, b).
type Row struct {
	At
	Fields []Expr
	// Keyword says that ROW was written. GROUP BY takes only a row without it apart.
	Keyword bool
}

// Pick selects from a value: a field or an element of an array.
type Pick struct {
	At
	Arg   Expr
	Steps []Step
}

// Step is .name if Name is set (* for all fields), else [Low] or, if Slice is set,
// [Low:High] with either bound perhaps nil.
type Step struct {
	Name      string
	Low, High Expr
	Slice     bool
}

// Collate is COLLATE.
type Collate struct {
	At
	Arg       Expr
	Collation Name
}

// GroupingKind is a kind of GroupingSet.
type GroupingKind uint8

// The kinds.
const (
	GroupingEmpty GroupingKind = iota
	GroupingSimple
	GroupingRollup
	GroupingCube
	GroupingSets
)

// GroupingSet is (), ROLLUP, CUBE or GROUPING SETS in GROUP BY. Items may be *Row and,
// in GROUPING SETS, other sets.
type GroupingSet struct {
	At
	Kind  GroupingKind
	Items []Expr
}

// Grouping is GROUPING(…).
type Grouping struct {
	At
	Args []Expr
}

// Value is CURRENT_DATE and the other functions without parentheses. Name is in
// lower case.
type Value struct {
	At
	Name string
	// Precision is that of CURRENT_TIMESTAMP(n), -1 if none.
	Precision int32
}

// Cast is a cast, in any of its spellings.
type Cast struct {
	At
	Arg  Expr
	Type TypeName
}

// Default is DEFAULT in VALUES or SET.
type Default struct{ At }

// TypeName is a type as written.
type TypeName struct {
	At
	Schema, Name string // pg_catalog and the internal name for the grammar's own spellings
	Mods         []int32
	Array        bool   // [] in any number and size
	SetOf        bool   // SETOF, in the result of a function
	Of           string // with name%TYPE the column, and Schema and Name are its table's
	ExtraDims    int32  // how many [] follow the first
}

func (*Const) expr()       {}
func (*Param) expr()       {}
func (*ColumnRef) expr()   {}
func (*Star) expr()        {}
func (*Op) expr()          {}
func (*Logic) expr()       {}
func (*Not) expr()         {}
func (*IsNull) expr()      {}
func (*IsBool) expr()      {}
func (*In) expr()          {}
func (*Between) expr()     {}
func (*Distinct) expr()    {}
func (*NullIf) expr()      {}
func (*Coalesce) expr()    {}
func (*Extreme) expr()     {}
func (*Case) expr()        {}
func (*Func) expr()        {}
func (*Value) expr()       {}
func (*Cast) expr()        {}
func (*Default) expr()     {}
func (*NamedArg) expr()    {}
func (*AnyAll) expr()      {}
func (*Subquery) expr()    {}
func (*Array) expr()       {}
func (*Row) expr()         {}
func (*Pick) expr()        {}
func (*Collate) expr()     {}
func (*GroupingSet) expr() {}
func (*Grouping) expr()    {}
