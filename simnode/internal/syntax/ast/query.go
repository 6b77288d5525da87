package ast

// TableName names a table as written. Schema is "" if none was given.
type TableName struct {
	At
	Schema, Name string
	// Heir marks a table that the statement reaches through a parent or a partition, whose privileges count.
	Heir bool
	// AliasSchema may qualify the table's alias, because that stands for the name of its parent.
	AliasSchema string
	// Parent is the table that UPDATE or DELETE names, if the statement reaches this one by inheritance.
	Parent *TableName
}

// Select is a query: SELECT, VALUES if Values is set, or a combination of two queries if
// Set is set. Only With, OrderBy, Limit, Offset and Locks go with every form.
type Select struct {
	With          *With
	Distinct      bool   // also with DistinctOn
	DistinctOn    []Expr // DISTINCT ON (…)
	Targets       []Target
	From          []FromItem // with commas between
	Where         Expr
	GroupBy       []Expr // *GroupingSet among them
	GroupDistinct bool
	Having        Expr
	Windows       []*Window
	Values        [][]Expr
	Set           *SetOperation
	OrderBy       []SortBy
	Limit         Expr // nil: no LIMIT
	Ties          bool // WITH TIES
	Offset        Expr
	Locks         []Lock
	Into          *TableName // SELECT INTO
}

// With is WITH.
type With struct {
	Recursive bool
	CTEs      []*CTE
}

// CTE is one query of WITH.
type CTE struct {
	At
	Name    string
	Columns []string
	// Materialized is nil if neither MATERIALIZED nor NOT MATERIALIZED was written.
	Materialized *bool
	Query        Node // *Select, *Insert, *Update or *Delete
	Search       *Search
	Cycle        *Cycle
}

// Search is SEARCH DEPTH FIRST or BREADTH FIRST BY Columns SET Sequence.
type Search struct {
	At
	Breadth  bool
	Columns  []string
	Sequence string
}

// Cycle is CYCLE Columns SET Mark TO Value DEFAULT Default USING Path.
type Cycle struct {
	At
	Columns        []string
	Mark, Path     string
	Value, Default Expr
}

// SetKind says how two queries are combined.
type SetKind uint8

// The combinations.
const (
	SetUnknown SetKind = iota
	SetUnion
	SetIntersect
	SetExcept
)

// String gives the kind as SQL.
func (k SetKind) String() string {
	return [...]string{"unknown", "UNION", "INTERSECT", "EXCEPT"}[min(k, SetExcept)]
}

// SetOperation is UNION, INTERSECT or EXCEPT.
type SetOperation struct {
	Kind        SetKind
	All         bool
	Left, Right *Select
}

// Target is one entry of a select list or RETURNING list.
type Target struct {
	Expr Expr   // *Star for * and t.*, *Field with the name * for (x).*
	Name string // alias, "" if none
}

// FromItem is *FromTable, *FromQuery, *FromFunctions or *Join.
type FromItem interface{ from() }

// Alias is AS name (columns).
type Alias struct {
	Name    string // "" if none was given
	Columns []string
}

// FromTable is a table in FROM.
type FromTable struct {
	Sample Expr // the percentage of TABLESAMPLE, nil without
	// SampleRows says that the method is SYSTEM_ROWS, and Sample a number of rows.
	SampleRows bool
	Table      TableName
	Only       bool
	Alias      Alias
}

// FromQuery is a subquery in FROM, VALUES among them.
type FromQuery struct {
	At
	Query   *Select
	Alias   Alias
	Lateral bool
}

// FromFunctions is a function in FROM, or several of them in ROWS FROM.
type FromFunctions struct {
	Calls      []FromCall
	Alias      Alias
	Ordinality bool
	Lateral    bool
}

// FromCall is one of them. Columns describes the result of a function that returns
// record.
type FromCall struct {
	Call    Expr
	Columns []ColumnType
}

// ColumnType is a column of a definition list.
type ColumnType struct {
	Name string
	Type TypeName
}

// JoinKind says which rows of a join stay without a partner.
type JoinKind uint8

// The joins. CROSS JOIN is JoinInner without a condition.
const (
	JoinUnknown JoinKind = iota
	JoinInner
	JoinLeft
	JoinRight
	JoinFull
)

// String gives the kind as SQL.
func (k JoinKind) String() string {
	return [...]string{"unknown", "INNER", "LEFT", "RIGHT", "FULL"}[min(k, JoinFull)]
}

// Join is JOIN.
type Join struct {
	At
	Kind        JoinKind
	Natural     bool
	Left, Right FromItem
	Using       []string
	UsingAlias  string
	On          Expr
	Alias       Alias
}

func (*FromTable) from()     {}
func (*FromQuery) from()     {}
func (*FromFunctions) from() {}
func (*Join) from()          {}

// SortBy is one key of ORDER BY.
type SortBy struct {
	Expr       Expr
	Desc       bool
	NullsFirst bool   // already worked out from NULLS FIRST/LAST and the direction
	Using      string // the operator of USING, "" without
}

// Lock is FOR UPDATE and its kin.
type Lock struct {
	Strength LockStrength
	Wait     LockWait
	Of       []TableName
}

// LockStrength is the strength of a row lock.
type LockStrength uint8

// The strengths, from the weakest.
const (
	LockUnknown LockStrength = iota
	LockKeyShare
	LockShare
	LockNoKeyUpdate
	LockUpdate
)

// String gives the strength as SQL.
func (s LockStrength) String() string {
	return [...]string{"unknown", "FOR KEY SHARE", "FOR SHARE", "FOR NO KEY UPDATE", "FOR UPDATE"}[min(s, LockUpdate)]
}

// LockWait says what a row lock does about a row that another transaction holds.
type LockWait uint8

// The waits.
const (
	WaitUnknown LockWait = iota
	WaitBlock
	WaitSkip   // SKIP LOCKED
	WaitNoWait // NOWAIT
)

// Override is OVERRIDING … VALUE.
type Override uint8

// The overrides.
const (
	OverrideNone Override = iota
	OverrideUser
	OverrideSystem
)

// Insert is INSERT. Source nil means DEFAULT VALUES.
type Insert struct {
	With      *With
	Table     TableName
	Alias     string
	Columns   []ColumnName // nil: all, in order
	Override  Override
	Source    *Select
	Conflict  *OnConflict
	Returning []Target
}

// ColumnName is a column as written in a list of columns, perhaps with subscripts and
// fields behind it.
type ColumnName struct {
	At
	Name  string
	Steps []Step
}

// OnConflict is ON CONFLICT. Without Keys and Constraint any unique index counts.
type OnConflict struct {
	At
	Keys       []IndexKey
	KeysWhere  Expr // of a partial index
	Constraint string
	Update     bool
	Set        []Assignment
	Where      Expr
}

// IndexKey is a column or an expression of an index.
type IndexKey struct {
	At
	Column     string // "" for an expression
	Expr       Expr
	SQL        string // the expression as text
	Collation  Name
	Class      Name     // operator class
	ClassWith  []string // ClassWith has the operator class's parameters, as name=value
	Desc       bool
	NullsFirst bool
}

// Name is a name that may have a schema.
type Name struct{ Schema, Name string }

// Assignment is one entry of SET: a value for each column, or a row for several.
type Assignment struct {
	Columns []ColumnName
	Value   Expr // *Default for DEFAULT
}

// Update is UPDATE.
type Update struct {
	With      *With
	Table     TableName
	Only      bool
	Alias     string
	Set       []Assignment
	From      []FromItem
	Where     Expr
	Returning []Target
}

// Delete is DELETE.
type Delete struct {
	With      *With
	Table     TableName
	Only      bool
	Alias     string
	Using     []FromItem
	Where     Expr
	Returning []Target
}

// Merge is MERGE.
type Merge struct {
	With   *With
	Table  TableName
	Only   bool
	Alias  string
	Source FromItem
	On     Expr
	Whens  []MergeWhen
}

// MergeAction says what a WHEN of MERGE does.
type MergeAction uint8

// The actions.
const (
	MergeUnknown MergeAction = iota
	MergeNothing
	MergeInsert
	MergeUpdate
	MergeDelete
)

// MergeWhen is one WHEN of MERGE.
type MergeWhen struct {
	Matched  bool
	Cond     Expr
	Action   MergeAction
	Columns  []ColumnName // of INSERT
	Values   []Expr       // of INSERT; nil: DEFAULT VALUES
	Override Override
	Set      []Assignment
}
