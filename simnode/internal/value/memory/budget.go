package memory

import (
	"runtime"
	"runtime/metrics"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

const (
	// steps is how often a statement looks at the real heap on its way to the limit.
	steps = 16
	// largeBytes is where a statement's garbage begins to matter.
	largeBytes = 64 << 20
)

// Budget counts what the running statement of a session holds. One goroutine at a time may use
// it. A nil Budget has no limit.
type Budget struct {
	limit     int64
	statement uint64
	// rows may share their values with other rows and with tables. values and written will be
	// copied in full when they are sent or committed.
	rows, values, written int64
	next                  int64 // the sum up to which no check is needed
	large                 int64 // of large values that Fits has allowed, and that may still be alive
	others                int64 // the heap of the rest of the process, as last measured
}

// NewBudget makes the budget of a session whose statements may each hold limitBytes.
func NewBudget(limitBytes int64) *Budget { return &Budget{limit: limitBytes} }

// Begin starts a statement with nothing. A cursor's rows count again when it adds to them.
func (b *Budget) Begin() {
	*b = Budget{limit: b.limit, statement: b.statement + 1, next: b.limit / steps, others: b.others}
}

// Fits is 53200 unless the statement has room for so many more bytes. It doesn't count them.
func (b *Budget) Fits(bytes int64) error {
	if b == nil || b.rows+b.values+b.written+bytes <= b.next {
		return nil
	}
	return b.check(bytes)
}

// Limit is the limit in bytes.
func (b *Budget) Limit() int64 { return b.limit }

// Write counts what the transaction keeps of a row that the statement has written.
func (b *Budget) Write(bytes int64) error {
	if b == nil {
		return nil
	}
	b.written += bytes
	return b.Fits(0)
}

// Ended takes in that a procedure has ended its transaction.
func (b *Budget) Ended() {
	if b != nil {
		b.written, b.next = 0, 0
	}
}

func (b *Budget) check(more int64) error {
	heap, rest := heapBytes(), b.values+b.written
	// However often rows share a value, they take no more than the process has.
	used := min(b.rows, heap) + rest
	if more > max(b.limit/steps, largeBytes/4) && used+more <= b.limit {
		used += b.admit(used, more)
		heap = heapBytes()
	}
	if used+more > b.limit {
		err := sqlerr.New("53200", "out of memory").
			WithDetail("The statement needs more than the %d bytes that it may hold.", b.limit).
			WithHint("The simulated cluster spills nothing to disk. Config.StatementMemoryBytes, or --statement-memory-mb, sets the limit.")
		err.IsOwnLimit = true
		return err
	}
	b.next = b.rows + rest + min(b.limit/steps, b.limit-used)
	if used+more > largeBytes && heap+more > b.others+b.limit+b.limit/8 {
		// Left alone, the collector lets the heap grow to twice of what is alive.
		runtime.GC()
		b.others = max(heapBytes()-used, 0)
	}
	return nil
}

// admit notes a large value, and gives the bytes of the earlier ones that are still alive. No step
// counts the operands of an expression, so only the collector can tell.
func (b *Budget) admit(used, more int64) (alive int64) {
	if b.large == 0 || used+b.large+more > b.limit {
		runtime.GC()
		rest := max(heapBytes()-used, 0)
		if b.large = min(b.large, max(rest-b.others, 0)); b.large == 0 {
			b.others = rest
		}
	}
	b.large += more
	return b.large - more
}

// heapBytes measures the objects of the whole process, garbage included.
func heapBytes() int64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}
