package grammar

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

func TestALongListIsWrittenWithoutParentheses(t *testing.T) {
	list := func(operation string) string {
		return "SELECT 0" + strings.Repeat(" "+operation+" SELECT 1", 2*longList)
	}
	for _, text := range []string{
		list("UNION ALL"),
		"WITH w AS (SELECT 1) " + list("EXCEPT") + " UNION (SELECT 2 LIMIT 1) UNION VALUES (3) ORDER BY 1 LIMIT 2",
		list("INTERSECT") + " UNION " + "SELECT 2",
		"(" + list("UNION") + ") INTERSECT " + list("INTERSECT"),
		"(" + list("UNION") + " LIMIT 1) UNION " + list("UNION"),
		"SELECT (" + list("UNION") + ") UNION " + list("UNION") + " UNION (" + list("EXCEPT") + ") UNION SELECT 2",
	} {
		tree, err := Parse(text, pgdata.V15)
		require.NoError(t, err)
		written, err := Deparse(tree)
		require.NoError(t, err)
		require.Equal(t, text, written)
	}
}
