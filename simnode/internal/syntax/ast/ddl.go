package ast

import "strings"

// Truncate is TRUNCATE.
type Truncate struct {
	Tables  []TableName
	Only    []TableName // those of Tables whose heirs keep their rows
	Restart bool        // RESTART IDENTITY
	Cascade bool
}

// CreateSchema is CREATE SCHEMA.
type CreateSchema struct {
	Name        string
	IfNotExists bool
	Owner       *Role // of AUTHORIZATION
	Elements    []Definition
}

func (*Truncate) command()     {}
func (*CreateSchema) command() {}

// Tag implements Definition.
func (*Truncate) Tag() string { return "TRUNCATE TABLE" }

// Tag implements Definition.
func (*CreateSchema) Tag() string { return "CREATE SCHEMA" }

// CreateStatistics is CREATE STATISTICS.
type CreateStatistics struct {
	Name, Table TableName
	Kinds       []string
	Keys        []string // SQL
	IfNotExists bool
}

// AlterStatistics is ALTER STATISTICS … SET STATISTICS.
type AlterStatistics struct {
	Object   Object
	Target   int32 // -1 for the default
	IfExists bool
}

func (*AlterStatistics) command() {}

// Tag implements Definition.
func (*AlterStatistics) Tag() string { return "ALTER STATISTICS" }

// Publication is CREATE PUBLICATION and ALTER PUBLICATION.
type Publication struct {
	Verb               string // CREATE or ALTER
	Name               string
	All, Drop, Replace bool // FOR ALL TABLES, DROP TABLE, SET TABLE
	Tables             []TableName
	Only               []TableName // those of Tables that come without their heirs
	Options            []Option
}

func (*CreateStatistics) command() {}

// Tag implements Definition.
func (*CreateStatistics) Tag() string { return "CREATE STATISTICS" }

func (*Publication) command() {}

// Tag implements Definition.
func (n *Publication) Tag() string { return n.Verb + " PUBLICATION" }

// CreateCollation is CREATE COLLATION. FROM is an option too.
type CreateCollation struct {
	Name        TableName
	Options     []Option
	IfNotExists bool
}

func (*CreateCollation) command() {}

// Tag implements Definition.
func (*CreateCollation) Tag() string { return "CREATE COLLATION" }

// TextSearch is CREATE and ALTER of a text search configuration or dictionary.
type TextSearch struct {
	Verb    string // CREATE or ALTER
	Object  Object
	Options []Option // the value of copy is a name as SQL writes it
	// Mapping is ADD, ALTER, REPLACE or DROP for a change of the dictionaries of Tokens.
	Mapping      string
	Tokens       []string
	Dictionaries []string // as SQL writes their names
	IfExists     bool
}

func (*TextSearch) command() {}

// Tag implements Definition.
func (n *TextSearch) Tag() string { return n.Verb + " " + strings.ToUpper(string(n.Object.Kind)) }
