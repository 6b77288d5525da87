package runner

import "time"

// DisableTimeouts lets a program stand still at a breakpoint: no run hangs, and no silent copy is passed
// over. Call it before Run.
func (r *Runner) DisableTimeouts() {
	const year = 365 * 24 * time.Hour // small multiples of it don't overflow
	r.Timeout = year
	for number := range r.silence {
		r.silence[number] = year
	}
}
