package pgerr

import (
	"encoding/json"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"
)

// Object is an error in JSON. Code, Severity and Message have the names that pgx gives
// them, because libraries look for those names if they don't know an error's type.
type Object struct {
	Code, Severity          string `json:",omitempty"`
	Message                 string
	Detail, Hint            string `json:",omitempty"`
	SchemaName, TableName   string `json:",omitempty"`
	ColumnName              string `json:",omitempty"`
	ConstraintName          string `json:",omitempty"`
	Outcome, Node, SQLState string `json:",omitempty"`
	Attempts                int    `json:",omitempty"`
	Earlier                 any    `json:",omitempty"`
}

// ObjectOf returns the object of an error: the fields of the server's error if there is one, or
// else the error's text.
func ObjectOf(err error) Object {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return Object{Message: err.Error()}
	}
	return Object{
		Code: pgErr.Code, Severity: pgErr.Severity, Message: pgErr.Message, Detail: pgErr.Detail, Hint: pgErr.Hint,
		SchemaName: pgErr.SchemaName, TableName: pgErr.TableName, ColumnName: pgErr.ColumnName,
		ConstraintName: pgErr.ConstraintName, SQLState: pgErr.Code,
	}
}

// Marshal returns the object's JSON.
func (o Object) Marshal() ([]byte, error) { return json.Marshal(o) }
