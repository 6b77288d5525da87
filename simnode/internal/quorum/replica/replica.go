package replica

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/checkpoint"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// Config sets a replica up. The zero value is usable.
type Config struct {
	// GapPatience is how long a gap may stand before it is fetched. 0 means 10 ms:
	// records of several origins overtake each other by less than a round trip, and
	// a lost one should not hold later commits up for long.
	GapPatience time.Duration
	// FetchRetry is how long a fetch may stay unanswered. 0 means 40 ms.
	FetchRetry time.Duration
	// Window is how far above the applied LSN records are kept. 0 means 65,536;
	// what is farther is fetched again in its turn.
	Window uint64
}

func (c Config) withDefaults() Config {
	if c.GapPatience == 0 {
		c.GapPatience = 10 * time.Millisecond
	}
	if c.FetchRetry == 0 {
		c.FetchRetry = 40 * time.Millisecond
	}
	if c.Window == 0 {
		c.Window = 1 << 16
	}
	return c
}

// Entry is a durable record of the log and what the storage said about who may
// still read below it.
type Entry struct {
	LSN     txlog.LSN
	Record  message.Record
	Holders []txlog.NodeID
	All     bool // any node may
	// Checkpoint, if set, stands for all records up to LSN, and Record is empty.
	Checkpoint *checkpoint.Checkpoint
	// At is when the entry came in.
	At time.Duration
}

// Replica is the queue in front of a node's cache. Make it with New. Not safe for
// concurrent use.
type Replica struct {
	cfg     Config
	taken   txlog.LSN // last LSN handed out by Pop
	target  txlog.LSN // the log is known to reach this far
	waiting map[txlog.LSN]*Entry
	bytes   int    // of the rows that wait
	jump    *Entry // a checkpoint that waits
	spare   *Entry // memory for the next one: a map would allocate each
	lag     time.Duration
	fetchAt time.Duration // when to fetch, if anything is missing
	behind  bool          // something is missing: fetchAt means something
	eager   bool          // the last answer to a Fetch was not the end of the log
}

// windowBytes bounds the rows that wait. Records beyond it are fetched in their turn.
const windowBytes = 64 << 20

func rowBytes(r *message.Record) int {
	n := len(r.Packed)
	for i := range r.Writes {
		n += len(r.Writes[i].Row)
	}
	return n
}

// New gives a replica of the empty database.
func New(cfg Config) *Replica {
	return &Replica{cfg: cfg.withDefaults(), waiting: make(map[txlog.LSN]*Entry)}
}

// Offer takes in a durable record. One that was taken already is ignored; one that
// waits already only learns its holders, if they were unknown.
func (r *Replica) Offer(e Entry, now time.Duration) {
	r.Reach(e.LSN, now)
	if e.LSN <= r.taken || uint64(e.LSN-r.taken) > r.cfg.Window {
		return
	}
	e.At = now
	if old, ok := r.waiting[e.LSN]; ok {
		if !old.All {
			return
		}
		e.At = old.At
	} else if size := rowBytes(&e.Record); r.bytes+size <= windowBytes || e.LSN == r.taken+1 {
		r.bytes += size
	} else {
		return
	}
	if r.spare == nil {
		r.spare = new(Entry)
	}
	*r.spare = e
	r.waiting[e.LSN], r.spare = r.spare, nil
}

// Wants reports whether a checkpoint at lsn would close a gap.
func (r *Replica) Wants(lsn txlog.LSN) bool { return r.jump == nil && lsn > r.contiguous() }

// Jump takes in a checkpoint that Wants has asked for, of a log that is durable up to vdl.
func (r *Replica) Jump(c *checkpoint.Checkpoint, vdl txlog.LSN, now time.Duration) {
	r.jump = &Entry{LSN: c.LSN(), Checkpoint: c, All: true, At: now}
	r.Follow(max(vdl, c.LSN()), now)
}

// next gives the entry whose turn it is, or nil.
func (r *Replica) next() *Entry {
	if e := r.waiting[r.taken+1]; e != nil {
		return e
	}
	return r.jump
}

// Reach takes in that the log is durable up to lsn.
func (r *Replica) Reach(lsn txlog.LSN, now time.Duration) {
	r.target = max(r.target, lsn)
	if r.behind || !r.missing() {
		return
	}
	r.behind, r.fetchAt = true, now
	if !r.eager {
		r.fetchAt += r.cfg.GapPatience
	}
}

// missing reports whether the next record is known to exist and isn't here.
func (r *Replica) missing() bool {
	return r.target > r.taken && r.next() == nil
}

// Pop gives the next record in LSN order, or a checkpoint in place of missing ones, if it is
// here and its lag has passed.
func (r *Replica) Pop(now time.Duration) (Entry, bool) {
	e := r.next()
	if e == nil || now < e.At+r.lag {
		return Entry{}, false
	}
	r.taken = e.LSN
	if e != r.jump {
		r.remove(e)
	} else {
		r.removeTaken()
	}
	if r.jump != nil && r.jump.LSN <= r.taken {
		r.jump = nil
	}
	// Progress: whatever is missing now is another gap with patience of its own.
	r.behind = false
	r.Reach(r.target, now)
	out := *e
	*e, r.spare = Entry{}, e
	return out, true
}

func (r *Replica) remove(e *Entry) {
	r.bytes -= rowBytes(&e.Record)
	delete(r.waiting, e.LSN)
}

// removeTaken drops the records that a checkpoint has passed.
func (r *Replica) removeTaken() {
	for lsn, e := range r.waiting {
		if lsn <= r.taken {
			r.remove(e)
		}
	}
}

// Fetched takes in an answer to a Fetch. If the log goes on behind it, the next
// Fetch is due at once.
func (r *Replica) Fetched(f message.FetchReply, now time.Duration) {
	r.eager = f.From+txlog.LSN(len(f.Records)) < f.VDL
	for i := range f.Records {
		r.Offer(Entry{LSN: f.From + txlog.LSN(i) + 1, Record: f.Records[i], All: true}, now)
	}
	r.Reach(f.VDL, now)
}

// Follow makes the next Fetch due at once instead of after the patience, and asks
// for the log up to lsn: a starting node knows that it lacks it.
func (r *Replica) Follow(lsn txlog.LSN, now time.Duration) {
	r.eager, r.behind = true, false
	r.Reach(lsn, now)
}

// Poll gives a Fetch of whatever may follow, though nothing is known to be missing:
// for a node that nobody tells anything.
func (r *Replica) Poll() message.Fetch { return message.Fetch{From: r.contiguous()} }

// Tick gives the Fetch that is due, if one is.
func (r *Replica) Tick(now time.Duration) (message.Fetch, bool) {
	if r.behind && !r.gap() {
		r.behind = false
	}
	if !r.behind || now < r.fetchAt {
		return message.Fetch{}, false
	}
	r.fetchAt, r.eager = now+r.cfg.FetchRetry, false
	return message.Fetch{From: r.contiguous()}, true
}

// gap reports whether anything up to the target is missing.
func (r *Replica) gap() bool { return r.contiguous() < r.target }

// contiguous is the last LSN before the first missing one.
func (r *Replica) contiguous() txlog.LSN {
	lsn := r.taken
	if r.jump != nil {
		lsn = r.jump.LSN
	}
	for {
		if _, ok := r.waiting[lsn+1]; !ok {
			return lsn
		}
		lsn++
	}
}

// Next gives the time at which Tick or Pop has something to do, if it ever will.
func (r *Replica) Next() (time.Duration, bool) {
	if e := r.next(); e != nil {
		return e.At + r.lag, true
	}
	return r.fetchAt, r.behind
}

// SetLag makes every record wait that long before Pop gives it: the fault "slow
// cache". 0 is no lag.
func (r *Replica) SetLag(lag time.Duration) { r.lag = lag }

// Taken gives the last LSN that Pop gave.
func (r *Replica) Taken() txlog.LSN { return r.taken }

// Target gives how far the log is known to reach.
func (r *Replica) Target() txlog.LSN { return r.target }
