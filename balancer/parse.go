package balancer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// defaultName names the default picker. P2C needs no configuration and
// considers both load and latency.
const defaultName = "p2c"

func builtinPickers() []Picker {
	return []Picker{P2C{}, LeastInFlight{}, RoundRobin{}, Weighted{}, Random{}, Zone{}, Affinity{}}
}

// builtInNames returns the names that Parse accepts, in the order of the documentation.
func builtInNames() (names []string) {
	for _, p := range builtinPickers() {
		names = append(names, p.Name())
	}
	return names
}

// Parse returns the picker with the given name; the empty name means
// "p2c". The error for an unknown name lists all names.
func Parse(name string) (Picker, error) {
	if i := slices.Index(builtInNames(), cmp.Or(name, defaultName)); i >= 0 {
		return builtinPickers()[i], nil
	}
	return nil, fmt.Errorf("balancer: unknown picker %q: want one of %s", name, strings.Join(builtInNames(), ", "))
}
