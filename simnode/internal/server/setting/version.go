package setting

import (
	_ "embed" // for the settings
	"fmt"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// addedIn16 has the settings that came with PostgreSQL 16, in the form of standardSettings.
//
//go:embed settings16.tsv
var addedIn16 string

var removedIn16 = []string{"force_parallel_mode", "lc_collate", "lc_ctype", "promote_trigger_file", "vacuum_defer_cleanup_age"}

// WithServerVersion gives c the settings of a version of PostgreSQL and returns c.
func (c Catalogue) WithServerVersion(v pgdata.Version) Catalogue {
	if v < pgdata.V16 {
		return c
	}
	c["server_version"].boot, c["server_version_num"].boot = fmt.Sprintf("%d.0 (anywriter simnode)", v), fmt.Sprintf("%d0000", v)
	for _, d := range standard(addedIn16) {
		c.add(d)
	}
	for _, key := range removedIn16 {
		delete(c, key)
	}
	return c
}
