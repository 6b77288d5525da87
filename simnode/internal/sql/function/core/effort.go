package core

import "context"

// Effort lets a cancel end a function whose work grows faster than its arguments. The zero value
// is ready.
type Effort struct{ steps int }

// effortSteps comparisons take about a millisecond.
const effortSteps = 1 << 15

// Spend counts steps of work. Now and then it returns the cause of the context, if that has ended.
func (e *Effort) Spend(c *Context, steps int) error {
	if e.steps += steps; e.steps < effortSteps {
		return nil
	}
	e.steps = 0
	return context.Cause(c.context())
}
