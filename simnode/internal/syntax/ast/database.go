package ast

// CreateDatabase is CREATE DATABASE. An option without a value was given as DEFAULT.
type CreateDatabase struct {
	Name    string
	Options []Option
}

// AlterDatabase is ALTER DATABASE with options. Its other forms are Rename, SetOwner and AlterSettings.
type AlterDatabase struct {
	Name    string
	Options []Option
}

// DropDatabase is DROP DATABASE.
type DropDatabase struct {
	Name            string
	IfExists, Force bool
}

func (*CreateDatabase) command() {}
func (*AlterDatabase) command()  {}
func (*DropDatabase) command()   {}

// Tag implements Definition.
func (*CreateDatabase) Tag() string { return "CREATE DATABASE" }

// Tag implements Definition.
func (*AlterDatabase) Tag() string { return "ALTER DATABASE" }

// Tag implements Definition.
func (*DropDatabase) Tag() string { return "DROP DATABASE" }
