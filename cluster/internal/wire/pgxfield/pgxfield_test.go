package pgxfield

import (
	"os"
	"reflect"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

func TestTestedVersionHasAllFields(t *testing.T) {
	require.NotNil(t, Find().txOptions)
	module, err := os.ReadFile("../../../../go.mod")
	require.NoError(t, err)
	require.Contains(t, string(module), "github.com/jackc/pgx/v5 "+testedVersion+"\n")
}

// The test also fails if pgx adds an option.
func TestTxOptionsCopiesEveryOption(t *testing.T) {
	var want pgx.TxOptions
	options := reflect.ValueOf(&want).Elem()
	for i := range options.NumField() {
		options.Field(i).SetString(options.Type().Field(i).Name)
	}
	fields, b := Find(), new(pgx.Batch)
	_, begins, err := fields.TxOptions(b)
	require.NoError(t, err)
	require.False(t, begins)

	b.BeginTx(want)
	got, begins, err := fields.TxOptions(b)
	require.NoError(t, err)
	require.True(t, begins)
	require.Equal(t, want, got)
	require.Zero(t, testing.AllocsPerRun(10, func() { _, _, _ = fields.TxOptions(b) }))
}

func TestChangedFieldIsMissing(t *testing.T) {
	type inner struct{ promoted int }
	type owner struct {
		*inner
		same    int
		retyped int64
	}
	_ = owner{inner: &inner{promoted: 1}, same: 7, retyped: 8} // only reflection uses the fields
	for name, want := range map[string][]int{"same": {1}, "retyped": nil, "promoted": nil, "renamed": nil} {
		require.Equal(t, want, find[owner, int](name), name)
	}
}
