package setting

import "strconv"

// WithSeed adds simnode.seed to c, unless the seed is 0, and returns c. The driver draws its
// choice of nodes from it.
func (c Catalogue) WithSeed(seed uint64) Catalogue {
	if seed != 0 {
		c.add(Definition{"simnode.seed", strconv.FormatUint(seed, 10), true, nil, "Shows the seed from which the cluster's run follows."})
	}
	return c
}
