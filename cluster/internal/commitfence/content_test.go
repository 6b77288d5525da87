package commitfence

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

func TestAcceptsRow(t *testing.T) {
	dsql, _ := engine.ByName("dsql")
	postgres, _ := engine.ByName("postgres")
	const insert = "insert into t values (1)"
	for _, c := range []struct {
		statements []string
		unseen     bool
		rows       int64
		want       bool
	}{
		{statements: []string{insert}, rows: 2999, want: true},
		{statements: []string{insert}, rows: 3000},
		{statements: []string{"select f()"}, want: true},
		{statements: []string{insert + "; " + insert}, want: true},
		{statements: []string{"select f()", "CREATE INDEX ASYNC ON t (v)"}},
		{statements: []string{"select 1; grant insert on t to app; select 1"}},
		{statements: []string{"update t set v = 1 where false", "drop table t"}},
		{statements: []string{"AWS IAM REVOKE app FROM 'arn'"}},
		{statements: []string{"analyze t"}},
		{statements: []string{"call sys.wait_for_job($1)"}},
		{statements: []string{"call sys.wait_for_job($1)", insert}, want: true},
		{statements: []string{"select f()"}, unseen: true},
		{statements: []string{insert}, unseen: true, want: true},
		{statements: []string{"copy t from stdin"}, unseen: true, want: true},
	} {
		content := Content{ChangedRows: c.rows}
		for _, sql := range c.statements {
			info := stmtclass.Classify(sql)
			content.AddStatement(&info)
		}
		if c.unseen {
			content.AddUnseen()
		}
		assert.Equal(t, c.want, content.AcceptsRow(&dsql), "%+v", c)
		assert.True(t, content.AcceptsRow(&postgres), "%+v", c)
	}
}
