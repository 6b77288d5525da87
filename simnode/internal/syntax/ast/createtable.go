package ast

// CreateTable is CREATE TABLE.
type CreateTable struct {
	Table       TableName
	IfNotExists bool
	Columns     []ColumnDef
	Constraints []Constraint // of the table, and those of columns, in the order written
	Persistence
	Inherits    []TableName
	With        []string // storage parameters, as name=value
	PartitionBy *PartitionBy
	PartitionOf *TableName // then Bound is set
	Bound       *PartitionBound
}

// PartitionBy is PARTITION BY.
type PartitionBy struct {
	At
	Strategy string // list, range or hash
	Keys     []IndexKey
}

// PartitionBound is FOR VALUES … and DEFAULT.
type PartitionBound struct {
	At
	Default            bool
	In, From, To       []Expr // MINVALUE and MAXVALUE are columns of these names
	Modulus, Remainder int
}

// Persistence says how long a relation and its rows last.
type Persistence struct {
	Temporary, Unlogged bool
	OnCommit            byte // p preserves rows, d deletes them, D drops the table; 0 for none
}

// ColumnDef is one column of CREATE TABLE or ADD COLUMN. Its PRIMARY KEY, UNIQUE, CHECK
// and REFERENCES stand with the constraints.
type ColumnDef struct {
	At
	Name    string
	Type    TypeName
	NotNull bool
	Null    bool // NULL was written
	// NotNullNames are the names that CONSTRAINT has given to NOT NULL.
	NotNullNames []string
	Default      Expr
	// DefaultSQL is the default as text.
	DefaultSQL string
	Identity   *Identity
	// Generated is the expression of a generated column, and GeneratedSQL its text.
	Generated    Expr
	GeneratedSQL string
	Virtual      bool
	Collation    Name
	CollationAt  At
	// Storage is a letter of pg_attribute.attstorage, 0 for the type's default.
	Storage byte
	// Like stands for the columns of another table; nothing else is set then.
	Like *LikeTable
}

// Identity is GENERATED … AS IDENTITY.
type Identity struct {
	At
	Always  bool
	Options []SequenceOption
}

// SequenceOption is an option of a sequence.
type SequenceOption struct {
	At
	Name  string   // as the grammar calls it: start, increment, minvalue, maxvalue, cache, cycle, restart …
	Value string   // a number; "" for none, as in NO MINVALUE
	Names []string // a qualified name, such as that of the column of OWNED BY
	Type  TypeName // of AS
}

// LikeTable is LIKE in CREATE TABLE, with what it takes along beside names, types and NOT
// NULL.
type LikeTable struct {
	Table                                                                       TableName
	Comments, Constraints, Defaults, Generated, Identity, Indexes, Storage, All bool
}

// ConstraintKind says which constraint it is.
type ConstraintKind uint8

// The constraints.
const (
	ConstraintUnknown ConstraintKind = iota
	PrimaryKey
	Unique
	Check
	ForeignKey
	Exclude
)

// Constraint is a constraint of a table.
type Constraint struct {
	At
	Kind    ConstraintKind
	Name    string   // "" if none was given
	Columns []string // of PRIMARY KEY, UNIQUE and FOREIGN KEY
	Include []string
	Index   string // of USING INDEX
	// Check is the expression of CHECK, and SQL its text.
	Check      Expr
	SQL        string
	With       []string // storage parameters, as name=value
	NoInherit  bool
	NotValid   bool
	Deferrable bool
	Deferred   bool
	// NullsNotDistinct belongs to UNIQUE.
	NullsNotDistinct bool
	// WithoutOverlaps belongs to the last column of PRIMARY KEY or UNIQUE.
	WithoutOverlaps bool
	References      References // of FOREIGN KEY
	Exclusion       *Excluding // of EXCLUDE
}

// Excluding says which rows can't be together: those for which all operators hold.
type Excluding struct {
	Method    string
	Keys      []IndexKey
	Operators []string // one for each of Keys
	Where     Expr
	WhereSQL  string
}

// References says where a foreign key leads and what it does there, in the letters of
// pg_constraint.
type References struct {
	Table              TableName
	Columns            []string // nil: the primary key
	Match              byte
	OnDelete, OnUpdate byte
	SetColumns         []string // of ON DELETE SET NULL (…)
}

// CreateIndex is CREATE INDEX.
type CreateIndex struct {
	Name             string // "" to be chosen
	Table            TableName
	Only             bool
	Method           string
	Keys             []IndexKey
	Include          []string
	Where            Expr
	WhereSQL         string
	Unique           bool
	NullsNotDistinct bool
	With             []string // storage parameters, as name=value
	Concurrently     bool
	IfNotExists      bool
	Async            bool // Aurora DSQL's CREATE INDEX ASYNC
}

// DropIndex is DROP INDEX.
type DropIndex struct {
	Indexes      []TableName
	IfExists     bool
	Cascade      bool
	Concurrently bool
}

func (*CreateTable) command() {}
func (*CreateIndex) command() {}
func (*DropIndex) command()   {}

// Tag implements Definition.
func (*CreateTable) Tag() string { return "CREATE TABLE" }

// Tag implements Definition.
func (*CreateIndex) Tag() string { return "CREATE INDEX" }

// Tag implements Definition.
func (*DropIndex) Tag() string { return "DROP INDEX" }
