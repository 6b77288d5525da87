package wire

import (
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// sampleColumns passes the names of the current result's columns to the seam.
func (o *output) sampleColumns() {
	names := make([]string, len(o.result.Columns))
	for i, c := range o.result.Columns {
		names[i] = c.Name
	}
	o.call.SampleColumns(names)
}

// sampleRow passes a row to the seam as text, whatever the client's formats and settings are.
func (o *output) sampleRow(row types.Row) {
	style := session.Style{Location: time.UTC, FloatDigits: 1}
	values := make([]hook.Value, len(row))
	for i, d := range row {
		if values[i].Null = d == nil; d != nil {
			text, _ := style.AppendText(nil, o.result.Columns[i].Type, d) // the client has just got this value
			values[i].Text = string(text)
		}
	}
	o.call.SampleRow(values)
}
