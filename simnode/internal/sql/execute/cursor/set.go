package cursor

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Set is the open cursors of a session. The zero value has none.
type Set struct {
	// MaxBytes bounds the rows that one cursor keeps; 0 is no bound.
	MaxBytes int
	open     map[string]*Cursor
	unnamed  int
}

func (s *Set) limit() int { return cmp.Or(s.MaxBytes, math.MaxInt) }

// Get returns the cursor of a name, nil if there is none.
func (s *Set) Get(name string) *Cursor { return s.open[name] }

// Find is Get with 34000 for a missing cursor.
func (s *Set) Find(name string) (*Cursor, error) {
	if c := s.open[name]; c != nil {
		return c, nil
	}
	return nil, sqlerr.New("34000", "cursor \"%s\" does not exist", name)
}

// All returns the cursors by name.
func (s *Set) All() []*Cursor {
	if len(s.open) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Values(s.open), func(a, b *Cursor) int { return cmp.Compare(a.Name, b.Name) })
}

// NewName returns a name that no cursor has.
func (s *Set) NewName() string {
	for {
		s.unnamed++
		if name := "<unnamed portal " + strconv.Itoa(s.unnamed) + ">"; s.open[name] == nil {
			return name
		}
	}
}

// Add opens a cursor. Its name must be free.
func (s *Set) Add(c *Cursor) {
	if s.open == nil {
		s.open = map[string]*Cursor{}
	}
	s.open[c.Name], c.set = c, s
	if c.Scroll && c.Source != nil {
		if c.room = math.MaxInt; c.Source.Repeatable() {
			c.room = min(recentBytes, s.limit())
		}
	}
}

// Close is CLOSE.
func (s *Set) Close(name string) error {
	c, err := s.Find(name)
	switch {
	case err != nil:
		return err
	case c.Pinned:
		return sqlerr.New("24000", "cannot drop pinned portal \"%s\"", name)
	case c.running:
		return sqlerr.New("24000", "cannot drop active portal \"%s\"", name)
	}
	c.Close()
	return nil
}

// CloseAll is CLOSE ALL.
func (s *Set) CloseAll() error {
	for _, c := range s.All() {
		if err := s.Close(c.Name); err != nil && !c.running {
			return err
		}
	}
	return nil
}

// SavePinned lets the cursors of FOR loops outlast the transaction, however it ends.
func (s *Set) SavePinned(ctx context.Context) error {
	for _, c := range s.All() {
		if !c.Pinned || c.saved {
			continue
		}
		if c.Source == nil {
			return sqlerr.New("55000", "cannot perform transaction commands inside a cursor loop that is not read-only")
		}
		if err := c.detach(ctx); err != nil {
			return err
		}
		c.saved = true
	}
	return nil
}

// BeforeCommit reads the remaining rows of the cursors WITH HOLD and closes the others. It reports
// whether it has run a query, which may have left more work for the commit.
func (s *Set) BeforeCommit(ctx context.Context) (ran bool, err error) {
	for _, c := range s.All() {
		switch {
		case c.saved:
		case !c.Hold || c.failed:
			c.Close()
		case c.Source != nil:
			if err := c.detach(ctx); err != nil {
				return false, err
			}
			ran = true
		}
	}
	return ran, nil
}

// End closes the cursors of a transaction, except those WITH HOLD if it has committed.
func (s *Set) End(committed bool) {
	for _, c := range s.open {
		if c.saved = c.saved || committed && c.Hold; !c.saved {
			c.Close()
		}
	}
}

// Tables returns the tables that open cursors read.
func (s *Set) Tables() (out []*catalog.Table) {
	for _, c := range s.All() {
		if c.Source != nil && !c.failed {
			out = append(out, c.Source.Tables()...)
		}
	}
	return out
}
