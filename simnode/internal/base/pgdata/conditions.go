package pgdata

import "sync"

var conditionsOnce = sync.OnceValue(func() map[string][]string {
	out := map[string][]string{}
	lines("conditions", 2, func(l line) { out[l[0]] = append(out[l[0]], l[1]) })
	return out
})

// Condition gives the SQLSTATEs that an exception condition of PL/pgSQL stands for, as
// appendix A of the PostgreSQL manual lists them; nil if there is no such name.
func Condition(name string) []string { return conditionsOnce()[name] }
