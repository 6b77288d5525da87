package seam

import (
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/hook"
)

const (
	// maxSampleValueBytes is more than a report shows of a value, and keeps a run's samples small.
	maxSampleValueBytes = 256
	// Ellipsis ends a sampled value that is incomplete.
	Ellipsis = "…"
)

// Samples reports whether a set asks for the first rows of results.
func (t *Tap) Samples() bool {
	now := t.load()
	return now != nil && now.sampleRows > 0
}

// WantsRow reports whether the sample has room for another row. c may be nil.
func (c *Call) WantsRow() bool {
	return c != nil && !c.sampleClosed && len(c.Result.Sample.Rows) < c.sets.sampleRows
}

// SampleColumns begins a result. The sample keeps the first result that has a row.
func (c *Call) SampleColumns(names []string) {
	if len(c.Result.Sample.Rows) > 0 {
		c.sampleClosed = true
		return
	}
	c.Result.Sample.Columns = names
}

// SampleRow adds a row to the sample if WantsRow. It keeps the slice, and truncates long values.
func (c *Call) SampleRow(row []hook.Value) {
	if !c.WantsRow() {
		return
	}
	for i := range row {
		row[i].Text = truncate(row[i].Text)
	}
	c.Result.Sample.Rows = append(c.Result.Sample.Rows, row)
}

// truncate shortens a long text to whole characters and an Ellipsis.
func truncate(text string) string {
	if len(text) <= maxSampleValueBytes {
		return text
	}
	end := maxSampleValueBytes
	for end > maxSampleValueBytes-utf8.UTFMax && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + Ellipsis
}

// resultFor returns the Result with as much of the sample as a set has asked for.
func (c *Call) resultFor(set *hook.Set) hook.Result {
	result := c.Result
	if set.SampleRows <= 0 {
		result.Sample = hook.Sample{}
	} else if n := set.SampleRows; n < len(result.Sample.Rows) {
		result.Sample.Rows = result.Sample.Rows[:n:n]
	}
	return result
}
