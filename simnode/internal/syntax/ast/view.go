package ast

// CreateView is CREATE VIEW.
type CreateView struct {
	View    TableName
	Columns []string // names given for the first columns
	Query   *Select
	SQL     string   // the query
	With    []string // storage parameters, as name=value
	Replace bool
	Check   string // local, cascaded, or "" without CHECK OPTION
	Persistence
}

// CreateTableAs is CREATE TABLE AS, SELECT INTO and CREATE MATERIALIZED VIEW.
type CreateTableAs struct {
	Table        TableName
	Columns      []string // names given for the first columns
	Query        *Select
	SQL          string   // the query
	Execute      *Execute // in place of Query and SQL
	IfNotExists  bool
	NoData       bool
	With         []string // storage parameters, as name=value
	Materialized bool
	Into         bool // written as SELECT INTO
	Persistence
}

// RefreshView is REFRESH MATERIALIZED VIEW.
type RefreshView struct {
	View         TableName
	Concurrently bool
	NoData       bool
}

func (*CreateView) command()    {}
func (*CreateTableAs) command() {}
func (*RefreshView) command()   {}

// Tag implements Definition.
func (*CreateView) Tag() string { return "CREATE VIEW" }

// Tag implements Definition. With rows, the tag is that of a query.
func (c *CreateTableAs) Tag() string {
	if c.Materialized {
		return "CREATE MATERIALIZED VIEW"
	}
	if c.Into {
		return "SELECT INTO"
	}
	return "CREATE TABLE AS"
}

// Tag implements Definition.
func (*RefreshView) Tag() string { return "REFRESH MATERIALIZED VIEW" }
