package copydata

import (
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Parsing is a third of a COPY. So a second goroutine parses the data that has arrived while the
// session stores rows. It stops at any error: the session then reads that row itself, and reports
// the error in its turn.

const (
	// aheadBytes is how much data is worth a goroutine: about 0.1 ms of work.
	aheadBytes = 8 << 10
	// aheadValues is how many values one goroutine parses at most.
	aheadValues = 16 << 10
	// aheadBatch is how many rows it hands over at a time.
	aheadBatch = 64
)

// Rows gives the rows of a COPY FROM to one goroutine. Call Wait when it is no longer used.
type Rows struct {
	in           *rowParser
	values       []types.Datum
	places       []Place  // after each row
	progress     chan int // rising numbers of rows; nil without a goroutine
	taken, ready int
}

// parsesAlone reports whether values of all columns are parsed without the catalog.
func (c *rowParser) parsesAlone() bool {
	for _, i := range c.columns {
		switch c.table.Columns[i].Type {
		case types.Bool, types.Int2, types.Int4, types.Int8, types.Float4, types.Float8, types.Numeric, types.UUID,
			types.Text, types.Varchar, types.Bpchar, types.Bytea, types.DateOID, types.TimestampOID, types.Timestamptz:
		default:
			return false
		}
	}
	return len(c.columns) > 0
}

// Next gives the values of the next row, which are valid up to the next call.
func (a *Rows) Next() ([]types.Datum, error) {
	if a.taken == a.ready && a.progress != nil {
		a.ready = <-a.progress
	}
	if a.taken < a.ready {
		a.in.reader.SkipTo(a.places[a.taken])
		a.taken++
		return a.row(a.taken - 1), nil
	}
	a.Wait()
	row, err := a.in.next()
	if err == nil && a.in.reader.Buffered() >= aheadBytes && a.in.parsesAlone() {
		a.start()
	}
	return row, err
}

func (a *Rows) row(i int) []types.Datum {
	width := len(a.in.columns)
	return a.values[i*width : (i+1)*width : (i+1)*width]
}

func (a *Rows) start() {
	if a.values == nil {
		a.values, a.places = make([]types.Datum, aheadValues), make([]Place, aheadValues/len(a.in.columns))
	}
	a.progress = make(chan int, len(a.places)/aheadBatch+1)
	fork, in := *a, *a.in
	fork.in, in.reader = &in, in.reader.Fork()
	go fork.parse() // ends with the data that has arrived, and never blocks
}

func (a *Rows) parse() {
	n := 0
	defer func() {
		_ = recover() // the session meets it again, where panics are handled
		a.progress <- n
		close(a.progress)
	}()
	for n < len(a.places) {
		a.in.params = a.row(n)
		if _, err := a.in.next(); err != nil {
			return
		}
		a.places[n] = a.in.reader.Place()
		if n++; n%aheadBatch == 0 {
			a.progress <- n
		}
	}
}

// Wait returns when the goroutine has ended, and drops its rows.
func (a *Rows) Wait() {
	for running := a.progress != nil; running; {
		_, running = <-a.progress
	}
	a.progress, a.taken, a.ready = nil, 0, 0
}
