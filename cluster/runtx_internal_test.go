package cluster

import (
	"reflect"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

func TestEveryRunOptionIsPassedOn(t *testing.T) {
	opts := RunOptions{pgx.Serializable, true, "key", 1, 2, 3, 4, 5, true, func(int, error, time.Duration) {}}
	tx, retry := opts.txOptions(), *opts.retryOptions()
	require.Equal(t, TxOptions{pgx.Serializable, true, "key"}, tx)
	require.NotNil(t, retry.OnRetry)
	retry.OnRetry = nil
	require.Equal(t, RetryOptions{1, 2, 3, 4, 5, true, nil}, retry)
	require.Equal(t, reflect.TypeOf(tx).NumField()+reflect.TypeOf(retry).NumField(), reflect.TypeOf(opts).NumField())
}
