package migration_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
)

func TestSplittingFollowsStandardConformingStrings(t *testing.T) {
	const (
		off      = "set standard_conforming_strings = off;\n"
		escaped  = `'it\'s';last`
		standard = `'\';last`
	)
	for name, fsys := range map[string]files{
		"off":           {"a.sql": off + escaped},
		"national":      {"a.sql": off + "N" + escaped},
		"other words":   {"a.sql": `SET SESSION "standard_conforming_strings" /* old */ TO 'false';` + escaped},
		"the next file": {"a.sql": off, "b.sql": escaped},
		"on again":      {"a.sql": off + "set standard_conforming_strings to on;" + standard},
		"default":       {"a.sql": off + "set standard_conforming_strings to default;" + standard},
		"reset":         {"a.sql": off + "reset standard_conforming_strings;" + standard},
		"reset all":     {"a.sql": off + "reset all;" + standard},
		"local":         {"a.sql": "begin; set local standard_conforming_strings = off;" + escaped},
		"after local":   {"a.sql": "begin; set local standard_conforming_strings = off; commit;" + standard},
		"tool's commit": {"1_a.up.sql": "set local standard_conforming_strings = off; a", "2_b.up.sql": standard},
		"tool's reset":  {"1_a.sql": off + ternDown, "2_b.sql": standard},
		"a new session": {"sqitch.plan": "a\nb", "deploy/a.sql": off, "deploy/b.sql": standard},
	} {
		t.Run(name, func(t *testing.T) {
			plan, err := migration.Read(fsys.fs(), "")
			require.NoError(t, err)
			statements := plan.Steps[len(plan.Steps)-1].Statements
			require.Equal(t, "last", statements[len(statements)-1].SQL)
		})
	}
}
