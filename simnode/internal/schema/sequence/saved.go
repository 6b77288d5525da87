package sequence

// Saved is the positions of Counters as plain data, for an image.
type Saved struct {
	Numbers  uint64
	Counters []SavedCounter
}

// SavedCounter is the state of one sequence.
type SavedCounter struct {
	Database, OID uint32
	Committed     uint64
	Runs          []SavedRun
}

// SavedRun is the position of one run.
type SavedRun struct {
	Number uint64
	Last   int64
	Called bool
}

// Save returns the positions of the counters.
func (c *Counters) Save() Saved {
	c.mu.RLock()
	defer c.mu.RUnlock()
	var saved Saved
	for database, counters := range c.databases {
		for oid, from := range counters {
			saved.Counters = append(saved.Counters, from.save(key{database, oid}))
		}
	}
	saved.Numbers = c.numbers.Load()
	return saved
}

func (c *counter) save(k key) SavedCounter {
	c.mu.Lock()
	defer c.mu.Unlock()
	saved := SavedCounter{Database: k.database, OID: k.oid, Committed: c.committed}
	for _, r := range c.runs {
		used := r.used()
		saved.Runs = append(saved.Runs, SavedRun{r.number, used.last, used.called})
	}
	return saved
}

// Restore gives empty counters, which are not in use yet, the saved positions.
func (c *Counters) Restore(saved Saved) {
	for _, from := range saved.Counters {
		to := c.counter(key{from.Database, from.OID})
		to.committed = from.Committed
		for _, r := range from.Runs {
			to.runs = append(to.runs, &run{number: r.Number, position: position{r.Last, r.Called}})
		}
	}
	c.numbers.Store(saved.Numbers)
}
