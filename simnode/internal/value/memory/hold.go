package memory

// Hold is what one step of a statement keeps. The step releases it when it ends. The zero value
// holds nothing. All calls on a Hold must name the same Budget.
type Hold struct {
	rows, values int64
	statement    uint64 // that has counted them
}

// Keep counts bytes of rows. Its error is 53200.
func (b *Budget) Keep(h *Hold, bytes int64) error { return b.add(h, bytes, 0) }

// Collect counts bytes that become part of one value. Its error is 53200.
func (b *Budget) Collect(h *Hold, bytes int64) error { return b.add(h, 0, bytes) }

// Resize is Keep for a step that knows all that it has.
func (b *Budget) Resize(h *Hold, bytes int64) error { return b.add(h, bytes-h.rows, 0) }

func (b *Budget) add(h *Hold, rows, values int64) error {
	if b == nil {
		return nil
	}
	h.rows, h.values = h.rows+rows, h.values+values
	if h.statement != b.statement {
		h.statement, rows, values = b.statement, h.rows, h.values
	}
	b.rows, b.values = b.rows+rows, b.values+values
	return b.Fits(0)
}

// Release gives all of a hold back. The hold can be used again.
func (b *Budget) Release(h *Hold) {
	if b != nil && h.statement == b.statement {
		b.rows, b.values = b.rows-h.rows, b.values-h.values
		b.next = min(b.next, b.rows+b.values+b.written+b.limit/steps)
	}
	*h = Hold{}
}
