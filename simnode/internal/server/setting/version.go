package setting

import (
	_ "embed" // for the settings
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// The settings that each version of PostgreSQL has added or changed, in the form of standardSettings.
var (
	//go:embed settings16.tsv
	settingsOf16 string
	//go:embed settings17.tsv
	settingsOf17 string
	//go:embed settings18.tsv
	settingsOf18 string
)

// difference is how the settings of a version differ from those of the version before.
type difference struct {
	version  pgdata.Version
	table    string
	removed  []string
	reported []string // newly, by ParameterStatus
}

var differences = []difference{
	{pgdata.V16, settingsOf16, []string{"force_parallel_mode", "lc_collate", "lc_ctype", "promote_trigger_file", "vacuum_defer_cleanup_age"}, nil},
	{pgdata.V17, settingsOf17, []string{"db_user_namespace", "old_snapshot_threshold", "trace_recovery_messages"}, nil},
	{pgdata.V18, settingsOf18, []string{"ssl_ecdh_curve"}, []string{KeySearchPath}},
}

// WithServerVersion returns c with the settings of a version of PostgreSQL.
func (c Catalogue) WithServerVersion(v pgdata.Version) Catalogue {
	if shared := sharedByVersion[v]; shared != nil {
		c.shared = shared()
	}
	return c
}

// sharedByVersion builds the definitions of each version after 15, once for the process.
var sharedByVersion = func() map[pgdata.Version]func() *sharedDefinitions {
	byVersion := map[pgdata.Version]func() *sharedDefinitions{}
	for _, d := range differences {
		byVersion[d.version] = sync.OnceValue(func() *sharedDefinitions { return share(definitionsOf(d.version)) })
	}
	return byVersion
}()

// definitionsOf returns the definitions of a version after 15.
func definitionsOf(v pgdata.Version) definitions {
	c := maps.Clone(common().all)
	c.add(Definition{"server_version", v.Release() + " (anywriter simnode)", true, nil, constant})
	c.add(Definition{"server_version_num", fmt.Sprintf("%d%04d", v, v.Minor()), false, nil, constant})
	for _, d := range differences {
		if d.version <= v {
			d.applyTo(c)
		}
	}
	if v >= pgdata.V17 {
		c.add(Definition{KeyTransactionTimeout, "0", false, checkInt(0, maxMillisRange, unitMillis), "Ends a session whose transaction lasts so long."})
	}
	return c
}

func (d difference) applyTo(c definitions) {
	for _, def := range standard(d.table) {
		if def.Name == "event_triggers" {
			def.Description = "If off, no event trigger fires."
		}
		c.add(def)
	}
	for _, key := range d.removed {
		delete(c, key)
	}
	for _, key := range d.reported {
		def := *c[key] // other catalogues share the definition
		def.report = true
		c.add(def)
	}
}

// KeyTransactionTimeout is a setting that came with PostgreSQL 17.
const KeyTransactionTimeout = "transaction_timeout"

// transactionTimeout is that setting in the older versions, because pg_dump and pg_restore 17 turn it off on
// every server. pg_settings omits it there, so that a client which looks there doesn't rely on it.
var transactionTimeout = Definition{KeyTransactionTimeout, "0", false, checkNoTimeout, "Can only be 0."}

func checkNoTimeout(name, value string) (string, error) {
	value, err := checkInt(0, maxMillisRange, unitMillis)(name, value)
	if err == nil && value != "0" {
		return "", unrecognized(name).SimulatedSince(17, "A transaction_timeout other than 0")
	}
	return value, err
}

// cameWith returns the first version after 15 that has added or changed a setting, or 0.
func cameWith(name string) int {
	for _, d := range differences {
		if strings.Contains("\n"+d.table, "\n"+strings.ToLower(name)+"\t") {
			return int(d.version)
		}
	}
	return 0
}
