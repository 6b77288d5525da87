package pgxfield

import (
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

func TestChangedFieldIsAnError(t *testing.T) {
	require.NoError(t, Check())
	require.EqualError(t, find[pgx.Batch, int]("renamed").check(), "anywriter: this version of pgx can't be used: "+
		"pgx.Batch has no field renamed of type int; upgrade anywriter, or require github.com/jackc/pgx/v5 "+tested)
	require.Error(t, find[pgx.Batch, int](txOptions.name).check(), "another type")

	module, err := os.ReadFile("../../../../go.mod")
	require.NoError(t, err)
	require.Contains(t, string(module), "github.com/jackc/pgx/v5 "+tested+"\n")
}
