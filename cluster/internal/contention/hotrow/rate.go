package hotrow

// Work on different rows may begin alike, for example with the same SET LOCAL. A limiter would then
// slow all of that work down, so it applies only if conflicts are frequent.
const (
	// runsPerConflict is the rate above which conflicts are frequent. Two callers on one row
	// already lose every second attempt.
	runsPerConflict = 5
	// toleratedBurst is the number of conflicts beyond that rate that new work may have by chance.
	toleratedBurst = 6
	// maxEarnedBurst is the number of further conflicts that runs without any can earn. Chance
	// would otherwise exceed toleratedBurst at some time in a long-running program.
	maxEarnedBurst = 14
)

// conflictRate tells frequent conflicts from rare ones by a cumulative sum. The zero value has seen none.
type conflictRate struct {
	// excess grows by runsPerConflict with each conflict, and falls by one with each run.
	excess int
	// frequent stays set when the rate falls, because a limiter then prevents the conflicts.
	frequent bool
	// queuedRuns is the number of runs that queue for the sake of work with few attempts, although conflicts
	// aren't frequent. They don't show the rate, because the limiter prevents their conflicts.
	queuedRuns int
}

// protectRetry is called after a conflict of work that has at most protectedAttempts left. If that
// conflict is above the rate, or isn't the operation's first, the next runs queue.
func (c *conflictRate) protectRetry(repeated bool) {
	if repeated || c.excess > 0 {
		c.queuedRuns = runsPerConflict
	}
}

func (c *conflictRate) addRun() {
	if c.queuedRuns > 0 {
		c.queuedRuns--
		return
	}
	c.excess = max(c.excess-1, -maxEarnedBurst*runsPerConflict)
}

func (c *conflictRate) addConflict() {
	if !c.frequent {
		c.excess += runsPerConflict
		c.frequent = c.excess > toleratedBurst*runsPerConflict
	}
}
