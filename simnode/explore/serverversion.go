package explore

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/internal/simsupport/serverversion"
	"github.com/anywriter/anywriter/simnode/explore/internal/dedup"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// simulatedVersion returns the version of PostgreSQL that the runs have. It may be 0 with DSQL or Postgres,
// which leave no choice.
func (c Config) simulatedVersion() int {
	switch {
	case c.ServerVersion != 0 || c.DSQL || c.Postgres != "":
		return c.ServerVersion
	case c.Image != nil:
		return c.Image.ServerVersion()
	case c.Replay != "":
		return record.ServerVersionOf(c.Replay)
	}
	reports := slices.DeleteFunc(slices.Clone(c.BaselineReports), func(r *report.Report) bool { return r == nil }) // validate refuses those
	return cmp.Or(dedup.ServerVersionOf(c.Baseline, reports), serverversion.Default)
}

// recordedVersion returns the version of PostgreSQL for tokens and reports, or 0 if there was no choice.
func (c Config) recordedVersion() int {
	if c.DSQL {
		return 0
	}
	return c.ServerVersion
}

// SimulatedVersion returns the version of PostgreSQL that an Image needs for cfg, which has none yet.
func (simtestAPI) SimulatedVersion(cfg Config) int { return cfg.simulatedVersion() }
