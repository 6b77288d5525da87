package scratchdb

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDSNChangesOnlyTheDatabase(t *testing.T) {
	for _, dsn := range []string{
		"", "host=h dbname=real", "host=h dbname=real password=", "host=h password=abc=", "host=h dbname=real application_name= ",
		"postgres://u:p@h", "postgres://u:p@h/real", "postgres://u:p@h/real?", "postgresql://h/real?sslmode=disable&dbname=other",
		"postgres://u:a^b@h/real", "postgres://u@%2Ftmp%2Fs/real", "postgres://h/real?password=a+b&application_name=x;y",
	} {
		want, err := pgconn.ParseConfig(dsn)
		require.NoError(t, err, dsn)
		prefix, err := databasePrefix(dsn, want)
		require.NoError(t, err, dsn)
		got, err := pgconn.ParseConfig(prefix + "copy")
		require.NoError(t, err, dsn)
		assert.Equal(t, []any{"copy", want.Host, want.User, want.Password, want.RuntimeParams},
			[]any{got.Database, got.Host, got.User, got.Password, got.RuntimeParams}, dsn)
	}
}

// The nodes parse the data source name of each temporary database again.
func TestDSNOfAnotherDatabaseIsAccepted(t *testing.T) {
	for _, dsn := range []string{
		"host=h dbname=real", "host=h password=abc=", "host=h dbname=real password=", "host=h database=real",
		"postgres://u:p@h", "postgres://u:p@h/real", "postgres://u:p@h/real?", "postgresql://h/real?sslmode=disable&dbname=other",
		"postgres://u@%2Ftmp%2Fs/real", "postgres://h/real?search_path=app&options=-c%20work_mem%3D1MB",
		"postgres://h/real?a_setting_of_a_later_version=on", "host=h client_encoding=LATIN1",
	} {
		config, err := ParseDSN(dsn)
		require.NoError(t, err, dsn)
		prefix, err := databasePrefix(dsn, config)
		require.NoError(t, err, dsn)
		config, err = ParseDSN(prefix + "copy")
		require.NoError(t, err, dsn)
		assert.Equal(t, "copy", config.Database, dsn)
	}
}

func TestBadDSNShowsNoPassword(t *testing.T) {
	for _, dsn := range []string{"password = huntersecret port=x", "password=hunter secret", "postgres://app:12/secret@h/app", "postgres://app:secret@a,b/app"} {
		_, err := ParseDSN(dsn)
		require.Error(t, err)
		assert.NotContains(t, err.Error(), "secret")
	}
}
