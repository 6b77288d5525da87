package workload

import "context"

// Table is a table that a workload needs.
type Table struct {
	// Name is the table's name, and Columns the definitions of its columns, both as SQL.
	Name, Columns string
}

// Create returns the statement that creates the table.
func (t Table) Create() string { return "create table " + t.Name + " (" + t.Columns + ")" }

// makeTables leaves the tables empty.
func (c Config) makeTables(ctx context.Context, tables []Table) error {
	if err := c.removeTables(ctx, tables); err != nil || c.KeepTables {
		return err
	}
	for _, t := range tables {
		if err := execAll(ctx, c.Control, t.Create()); err != nil {
			return err
		}
	}
	return nil
}

// removeTables drops the tables, or with KeepTables deletes their rows.
func (c Config) removeTables(ctx context.Context, tables []Table) error {
	command := "drop table if exists "
	if c.KeepTables {
		command = "delete from "
	}
	for _, t := range tables {
		if err := execAll(ctx, c.Control, command+t.Name); err != nil {
			return err
		}
	}
	return nil
}
