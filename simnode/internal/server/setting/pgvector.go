package setting

import (
	"math"
	"sync"
)

// pgvector has the settings of the extension vector. Every session can set and show them. SHOW ALL
// and pg_settings omit them, as PostgreSQL does in a session that has not loaded the extension.
var pgvector = sync.OnceValue(func() definitions {
	const exact = "Has no effect: a node's vector searches are exact."
	c := definitions{}
	for _, d := range []Definition{
		{"hnsw.ef_search", "40", false, checkInt(1, 1000, unitNone), exact},
		{"hnsw.iterative_scan", "off", false, checkEnum("off", "relaxed_order", "strict_order"), exact},
		{"hnsw.max_scan_tuples", "20000", false, checkInt(1, math.MaxInt32, unitNone), exact},
		{"hnsw.scan_mem_multiplier", "1", false, checkReal("1", "1000", unitNone), exact},
		{"ivfflat.iterative_scan", "off", false, checkEnum("off", "relaxed_order"), exact},
		{"ivfflat.max_probes", "32768", false, checkInt(1, 32768, unitNone), exact},
		{"ivfflat.probes", "1", false, checkInt(1, 32768, unitNone), exact},
	} {
		c.add(d)
	}
	return c
})

// find returns the definition of a key, which may be that of a setting that isn't listed, or nil.
func (c Catalogue) find(key string) *Definition {
	if d := c.listed(key); d != nil {
		return d
	}
	if key == transactionTimeout.Name {
		return &transactionTimeout
	}
	return pgvector()[key]
}
