package ast

// CreateSequence is CREATE SEQUENCE.
type CreateSequence struct {
	Sequence    TableName
	IfNotExists bool
	Options     []SequenceOption
	Persistence
}

// AlterSequence is ALTER SEQUENCE with options.
type AlterSequence struct {
	Sequence TableName
	IfExists bool
	Options  []SequenceOption
}

func (*CreateSequence) command() {}
func (*AlterSequence) command()  {}

// Tag implements Definition.
func (*CreateSequence) Tag() string { return "CREATE SEQUENCE" }

// Tag implements Definition.
func (*AlterSequence) Tag() string { return "ALTER SEQUENCE" }
