package session

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// slowParser takes a second for each text.
type slowParser struct{ Engine }

func (slowParser) Parse(string) ([]ast.Statement, error) {
	time.Sleep(time.Second)
	return make([]ast.Statement, 1), nil
}

func TestCancelWhileParsing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := (&Factory{cfg: Config{Engine: slowParser{}}, defs: setting.NewCatalogue("", "", "")}).newSession(t.Context(), Startup{})
		sql, began := strings.Repeat(" ", dml.LongText), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := s.parseText(ctx, sql)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Millisecond, time.Since(began))

		stmts, err := s.parseText(t.Context(), sql)
		require.NoError(t, err)
		require.Len(t, stmts, 1)
		require.Equal(t, 2*time.Second, time.Since(began), "one parser at a time")

		s.settings.Set(setting.KeyStatementTimeout, "5ms", false)
		_, err = s.parseText(t.Context(), sql)
		require.True(t, sqlerr.HasCode(err, "57014"), err)
		require.NoError(t, s.env.Background.Wait(t.Context()))
	})
}

func TestCountedTag(t *testing.T) {
	require.Equal(t, "INSERT 0 3", countedTag("INSERT 0 7", 3))
	require.Equal(t, "SHOW", countedTag("SHOW", 3))
}
