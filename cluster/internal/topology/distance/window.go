package distance

import "time"

// Window returns the longest time that isn't clearly longer than best. The zones of one region differ by
// less, also on a busy machine. The model is the latency window of MongoDB's server selection.
func Window(best time.Duration) time.Duration { return best*3/2 + 5*time.Millisecond }
