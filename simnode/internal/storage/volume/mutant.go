package volume

// Mutant is a set of deliberate bugs, one per rule, which the searches of this
// package and of the node's core must catch. Production code leaves it zero.
type Mutant uint32

// The bugs.
const (
	// MutantAckWithoutVDL answers as soon as the record itself is on four storage
	// nodes, whatever became of those before it (rule 19).
	MutantAckWithoutVDL Mutant = 1 << iota
	// MutantWriteQuorum3 takes three storage nodes for a write quorum.
	MutantWriteQuorum3
	// MutantDupAppend does not look whether a transaction stands in the log
	// already (rule 8).
	MutantDupAppend
	// MutantNoTombstoneCheck forgets tombstones (rule 8).
	MutantNoTombstoneCheck
	// MutantRefuseBeforeDurable answers a refusal at once (hole 12).
	MutantRefuseBeforeDurable
	// MutantLeaseWithoutTail grants leases that may be used at any LSN (rule 12).
	MutantLeaseWithoutTail
	// MutantRestartForgets makes a restarted storage node report no holders
	// although it may have granted leases before (rule 12).
	MutantRestartForgets
	// MutantNewestGrant makes a storage node remember only the newest grant of a
	// node, which may be using an older one (rule 13).
	MutantNewestGrant
	// MutantFencedVotes counts votes of incarnations that are over (rule 8).
	MutantFencedVotes
	// MutantNoLowWater lets a life that is over still commit.
	MutantNoLowWater
	// MutantOldConfigVotes counts the votes of an earlier configuration (rule 17).
	MutantOldConfigVotes
	// MutantNoPromise makes a storage node accept below its promise (rule 18).
	MutantNoPromise
	// MutantTwoPromises takes over with two promises (rule 20).
	MutantTwoPromises
	// MutantThreePromises takes over with three, which a wipe can undo (hole 23).
	MutantThreePromises
	// MutantOldestSlot adopts the slot with the lowest epoch (rule 20).
	MutantOldestSlot
	// MutantNoPredecessor adopts a record that followed another than the one before it (rule 20).
	MutantNoPredecessor
	// MutantNoRewrite takes what it has adopted for durable (rule 21).
	MutantNoRewrite
	// MutantNoRefill lets a replaced storage node take part while it is empty (rule 24).
	MutantNoRefill
	// MutantNoVolumeEpoch counts the answers of a storage node that was replaced since (rule 24).
	MutantNoVolumeEpoch
	// MutantDeclineForgets logs a late copy of an append that was declined (rule 28).
	MutantDeclineForgets
	// MutantRoundKeepsAnswers counts answers from before the tail was taken back (rule 28).
	MutantRoundKeepsAnswers
	// MutantMarkUnheard forgets outcomes that their origin has not learnt (rule 29).
	MutantMarkUnheard
	// MutantNoMarkCheck takes a forgotten transaction for a new one (rule 29).
	MutantNoMarkCheck
	// MutantCheckpointForgets leaves the outcomes out of a checkpoint (rule 29).
	MutantCheckpointForgets
	// MutantSettleAnyEpoch takes a slot of an earlier epoch for the durable record (rule 30).
	MutantSettleAnyEpoch
)

func (m Mutant) has(bug Mutant) bool { return m&bug != 0 }
