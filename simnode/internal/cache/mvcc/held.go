package mvcc

import "slices"

// Held is the view of a statement that pauses while later ones run: the query of a cursor.
type Held struct {
	vis   *Visibility
	view  View
	end   func()
	noted bool // see NoteHeld
}

// Enter makes the transaction read at the held view, and returns the view that Visibility.Leave restores.
func (h *Held) Enter() View {
	before := h.vis.Enter(h.view.fixed)
	h.vis.command, h.vis.snapshot = h.view.command, h.view.snapshot
	return before
}

// Release gives the view up.
func (h *Held) Release() {
	h.vis.held = slices.DeleteFunc(h.vis.held, func(other *Held) bool { return other == h })
}
