package ast

// AlterTable is ALTER TABLE and its kin, with one or more commands.
type AlterTable struct {
	Table    TableName
	What     string // as in the tag: TABLE, INDEX, VIEW, SEQUENCE, MATERIALIZED VIEW
	IfExists bool
	Only     bool
	Async    bool // Aurora DSQL's ALTER TABLE ASYNC
	Commands []AlterCommand
}

// AlterAction says what a command of ALTER TABLE does.
type AlterAction uint8

// The actions. AlterNothing is an option that changes nothing that can be seen here, such
// as a statistics target.
const (
	AlterUnknown AlterAction = iota
	AlterNothing
	AddColumn
	DropColumn
	AlterType
	SetDefault
	DropDefault
	SetNotNull
	DropNotNull
	SetExpression // Column has the expression
	DropExpression
	AddIdentity
	SetIdentity
	DropIdentity
	AddConstraint
	DropConstraint
	ValidateConstraint
	AlterConstraint
	ChangeOwner
	SetLogged
	SetUnlogged
	AttachPartition
	DetachPartition
	EnableTrigger  // Name is "" for all, Value the letter of Trigger.Enabled
	DisableTrigger // Name is "" for all
	RowSecurity    // Value is E for ENABLE, D for DISABLE, F for FORCE and N for NO FORCE
	Inherit        // Partition is the parent
	NoInherit
	SetParameters
	SetStorage // Value is the letter of attstorage
	SetStatistics
	ClusterOn       // Name is the index, "" for none
	ReplicaIdentity // Value is the letter of relreplident, Name the index
)

// Inherited reports whether an action concerns columns or constraints, which heirs share.
func (a AlterAction) Inherited() bool {
	return AddColumn <= a && a <= ValidateConstraint || a == SetStorage || a == SetStatistics
}

// AlterCommand is one command of ALTER TABLE.
type AlterCommand struct {
	Action AlterAction
	Name   string // of the column, constraint or trigger
	Owner  Role   // of ChangeOwner
	// Column is that of ADD COLUMN, and the type, collation and default of others. Using is
	// the expression of ALTER TYPE, whose text is UsingSQL.
	Column       ColumnDef
	Constraints  []Constraint // those of the column, or the one to be added, also by SetNotNull
	Using        Expr
	UsingSQL     string
	Options      []SequenceOption // of SetIdentity
	Value        byte
	Number       int32           // of SetStatistics
	ColumnNumber int             // of SetStatistics, from 1, if the command has it in place of Name
	Partition    TableName       // of AttachPartition and DetachPartition
	Bound        *PartitionBound // of AttachPartition
	With         []string        // storage parameters, as name=value; a name alone resets one
	AllTriggers  bool            // ALL, which includes those of foreign keys
	// Exists is IF EXISTS or IF NOT EXISTS.
	Exists       bool
	Cascade      bool
	Concurrently bool // of DetachPartition
}

// RenameTable is ALTER TABLE … RENAME and its kin.
type RenameTable struct {
	Table      TableName
	What       string // as in AlterTable
	IfExists   bool
	Column     string // "" unless a column gets the new name
	Constraint string // the same of a constraint
	Name       string
}

// SetConstraints is SET CONSTRAINTS.
type SetConstraints struct {
	Names    []TableName // nil: all
	Deferred bool
}

func (*AlterTable) command()     {}
func (*RenameTable) command()    {}
func (*SetConstraints) command() {}

// Tag implements Definition.
func (n *AlterTable) Tag() string { return "ALTER " + n.What }

// Tag implements Definition.
func (n *RenameTable) Tag() string { return "ALTER " + n.What }

// Tag implements Definition.
func (*SetConstraints) Tag() string { return "SET CONSTRAINTS" }
