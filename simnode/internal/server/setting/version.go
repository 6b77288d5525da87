package setting

import (
	_ "embed" // for the settings
	"fmt"
	"strings"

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

// transactionTimeout is a setting of PostgreSQL 17, which its pg_dump and pg_restore turn off on every
// server. pg_settings omits it, so that a client which looks there doesn't rely on it.
var transactionTimeout = Definition{"transaction_timeout", "0", false, checkNoTimeout, "Can only be 0."}

func checkNoTimeout(name, value string) (string, error) {
	value, err := checkInt(0, maxMillisRange, unitMillis)(name, value)
	if err == nil && value != "0" {
		return "", unrecognized(name).Since(17, "A transaction_timeout other than 0")
	}
	return value, err
}

// cameWith16 reports whether version 16 has added a setting.
func cameWith16(name string) bool {
	return strings.Contains("\n"+addedIn16, "\n"+strings.ToLower(name)+"\t")
}
