package certify

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
)

// Config sets the certifier up. The zero value is usable.
type Config struct {
	// Horizon is how many LSNs the index looks back at most, whatever Forget was told. A
	// transaction whose first snapshot is older than that is refused. 0 means that the index
	// looks back 262,144 LSNs, and further while it has fewer than 262,144 keys, some 30 MB.
	Horizon uint64
	// OrphanAfter is the age at which a reservation makes the node ask the storage
	// for the outcome, and how often it asks again. 0 means 250 ms: at least twice
	// the vote timeout, so that a living origin has long decided.
	OrphanAfter time.Duration
	// PartsAfter is how long a transaction in parts may take from one to the next before
	// it counts as an orphan. 0 means 5 s: a busy machine must not cost it all the work
	// that was done.
	PartsAfter time.Duration
	// Mutants are deliberate bugs, for tests only.
	Mutants mutant.Set
}

func (c Config) withDefaults() Config {
	if c.OrphanAfter == 0 {
		c.OrphanAfter = 250 * time.Millisecond
	}
	if c.PartsAfter == 0 {
		c.PartsAfter = 5 * time.Second
	}
	return c
}

// Verdict is a voter's answer to a proposal. The zero value is not an answer:
// either Accept is set, or Reason, with the Key it is about and the transaction
// that has it (Winner; WinnerLSN if that one is committed).
type Verdict struct {
	Accept    bool
	Reason    message.RejectReason
	Key       txlog.Key
	Winner    txlog.TxID
	WinnerLSN txlog.LSN
}

// Certifier is one node's memory of what was committed and what is about to be.
// Make it with New. Not safe for concurrent use.
type Certifier struct {
	cfg          Config
	index        index
	reservations reservations
	parts        []*parts  // undecided
	committed    []settled // in parts, above the index's floor, by LSN
	applied      txlog.LSN
}

// New gives a certifier that has seen the empty log.
func New(cfg Config) *Certifier {
	cfg = cfg.withDefaults()
	return &Certifier{
		cfg: cfg, index: newIndex(cfg.Mutants), reservations: newReservations(cfg.Mutants),
	}
}

// Propose votes on a transaction and, when it accepts, reserves its keys (rule 4).
// The caller asks only when the certifier has followed the log to the node's own
// fence. Repeating a proposal repeats the accept. The slice of keys is kept.
func (c *Certifier) Propose(p message.Propose, now time.Duration) Verdict {
	if in := c.partsOf(p.TxID); in != nil {
		return c.proposeParts(in, p)
	}
	if c.reservations.has(p.TxID) {
		return Verdict{Accept: true}
	}
	if v, refused := c.refuses(p.TxID, p.Keys); refused {
		return v
	}
	if c.cfg.Mutants.Has(mutant.NoReservation) {
		return Verdict{Accept: true}
	}
	c.reservations.add(p.TxID, p.Keys, now+c.cfg.OrphanAfter)
	return Verdict{Accept: true}
}

// Apply takes the next record of the log in (rule 9). It must be called for every
// LSN in order; the record's slices are kept.
func (c *Certifier) Apply(lsn txlog.LSN, record *message.Record) {
	c.applied = lsn
	switch record.Kind {
	case message.RecordCommit:
		c.overtaken(lsn, record.TxID, record.Keys)
		c.settle(record.TxID, lsn)
		c.index.add(lsn, record)
		c.reservations.drop(record.TxID)
	case message.RecordTombstone:
		c.settle(record.TxID, 0)
		c.reservations.drop(record.TxID)
	default: // says nothing about keys
	}
	c.limit()
}

// Abort drops the reservation of a transaction whose origin has given it up. Only
// the origin's own word counts (rule 11): the caller checks who sent it. One that came
// in parts waits for the log, which has to drop its rows too.
func (c *Certifier) Abort(txid txlog.TxID) {
	if c.partsOf(txid) == nil {
		c.reservations.drop(txid)
	}
}

// Decided takes in the storage's answer about a transaction (rule 11). A tombstone
// frees the keys at once; a commit frees them only when it is applied here, since
// until then the index knows nothing of it.
func (c *Certifier) Decided(d message.Decided) {
	early := c.cfg.Mutants.Has(mutant.ResolvedDropBeforeApply)
	if c.partsOf(d.TxID) != nil {
		return
	}
	if d.Kind == message.RecordTombstone || d.LSN <= c.applied || early {
		c.reservations.drop(d.TxID)
	}
}

// Orphans gives the transactions whose reservation is old enough to ask the
// storage about; each comes again after OrphanAfter while it is there.
func (c *Certifier) Orphans(now time.Duration) []txlog.TxID {
	list := c.reservations.orphans(now, c.cfg.OrphanAfter, func(txid txlog.TxID) bool {
		p := c.partsOf(txid)
		return p != nil && now < p.seen+c.cfg.PartsAfter
	})
	if c.cfg.Mutants.Has(mutant.OrphanLocalDrop) {
		for _, txid := range list {
			c.reservations.drop(txid)
		}
		return nil
	}
	return list
}

// Next gives the time at which Orphans has something to say, if it ever will.
func (c *Certifier) Next() (time.Duration, bool) { return c.reservations.next() }

// Reserves reports whether txid holds keys here.
func (c *Certifier) Reserves(txid txlog.TxID) bool { return c.reservations.has(txid) }

// Reservations counts the transactions that hold keys here.
func (c *Certifier) Reservations() int { return len(c.reservations.keys) }

// Indexed counts the keys that the index remembers.
func (c *Certifier) Indexed() int { return len(c.index.marks) }

// Floor is the LSN below which a base is refused as too old.
func (c *Certifier) Floor() txlog.LSN { return c.index.floor }
