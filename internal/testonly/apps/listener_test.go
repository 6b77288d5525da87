package apps_test

import (
	"testing"

	"github.com/XSAM/otelsql"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

func TestListenerBehindOtelsql(t *testing.T) {
	db, err := otelsql.Open("anywriter", drivertest.Patient(start(t)))
	require.NoError(t, err)
	db.SetMaxOpenConns(1)
	l := drivertest.StartListener(t.Context(), t, db)
	require.Equal(t, "connected", l.Next(t))
	l.Hears(t, db, "42")
	require.NoError(t, db.Close())
	require.ErrorIs(t, l.Err(t), driver.ErrClosed)
}
