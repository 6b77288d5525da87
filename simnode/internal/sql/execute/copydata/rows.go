package copydata

import (
	"errors"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// rowParser turns the fields of the data into values.
type rowParser struct {
	*Table
	reader *Reader
	values types.Env
	params []types.Datum // of the present row
}

// Read gives the rows in the data that receive returns piece by piece, up to io.EOF.
func (c *Table) Read(receive func() ([]byte, error), values types.Env) *Rows {
	var names []string
	for _, i := range c.columns {
		names = append(names, c.table.Columns[i].Name)
	}
	return &Rows{in: &rowParser{c, NewReader(receive, c.options, names), values, make([]types.Datum, len(names))}}
}

// next gives the values of the next row.
func (c *rowParser) next() ([]types.Datum, error) {
	fields, err := c.reader.Next()
	if err != nil {
		return nil, err
	}
	out := c.params[:len(fields)]
	for i := range fields {
		f, column := &fields[i], &c.table.Columns[c.columns[i]]
		c.reader.Column, c.reader.Value = column.Name, nil
		if f.Null {
			out[i] = nil
			continue
		}
		c.reader.Value = &f.Value
		if c.Binary() {
			out[i], err = types.DecodeBinaryIn(column.Type, []byte(f.Value), c.values)
		} else {
			out[i], err = types.ParseTextIn(column.Type, column.TypMod, f.Value, c.values)
		}
		if err != nil {
			return nil, err
		}
	}
	c.reader.Column, c.reader.Value = "", nil
	return out, nil
}

// Located adds the line to an error.
func (a *Rows) Located(err error) error {
	c := a.in
	e, ok := errors.AsType[*sqlerr.Error](err)
	if !ok || e.Severity == "FATAL" {
		return err
	}
	if e.Code == "23505" {
		c.reader.Hide()
	}
	copied := *e
	copied.Where = strings.TrimPrefix(e.Where+"\n"+c.reader.Context(c.table.Name), "\n")
	copied.Position = 0
	return &copied
}
