package apps_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/anywriter/anywriter/driver"
)

type customer struct {
	ID     uint
	Email  string `gorm:"uniqueIndex"`
	Age    int    `gorm:"check:age_is_positive,age > 0"`
	Orders []order
}

type order struct {
	ID         uint
	CustomerID uint
	What       string
}

func openGORM(t *testing.T) *gorm.DB {
	db := open(t)
	g, err := gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{TranslateError: true, Logger: logger.Discard})
	require.NoError(t, err)
	require.NoError(t, g.AutoMigrate(&customer{}, &order{}))
	return g
}

func TestGORM(t *testing.T) {
	g := openGORM(t)
	require.NoError(t, g.AutoMigrate(&customer{}, &order{}), "nothing is left to migrate")
	require.NoError(t, g.Create(&customer{Email: "a", Age: 1, Orders: []order{{What: "x"}, {What: "y"}}}).Error)
	var found customer
	require.NoError(t, g.Preload("Orders").First(&found, "email = ?", "a").Error)
	require.Len(t, found.Orders, 2)
}

// GORM's own errors come out of its translation, whatever this driver puts around
// the server's.
func TestGORMTranslatesErrors(t *testing.T) {
	g := openGORM(t)
	require.NoError(t, g.Create(&customer{Email: "a", Age: 1}).Error)
	require.ErrorIs(t, g.Create(&customer{Email: "a", Age: 1}).Error, gorm.ErrDuplicatedKey)
	require.ErrorIs(t, g.Create(&customer{Email: "b", Age: -1}).Error, gorm.ErrCheckConstraintViolated)
	require.ErrorIs(t, g.Create(&order{CustomerID: 99}).Error, gorm.ErrForeignKeyViolated)
	err := g.Transaction(func(tx *gorm.DB) error { return tx.Create(&customer{Email: "a", Age: 1}).Error })
	require.ErrorIs(t, err, gorm.ErrDuplicatedKey)
}

// Retry commits a transaction of GORM's, as docs/guides/migrating.md shows.
func TestGORMCommitInRetry(t *testing.T) {
	g, ctx := openGORM(t), t.Context()
	err := driver.Retry(ctx, nil, func(ctx context.Context) error {
		return g.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			return tx.Create(&customer{Email: "ada@example.com", Age: 36}).Error
		})
	})
	require.NoError(t, err)
	var count int64
	require.NoError(t, g.Model(&customer{}).Count(&count).Error)
	require.EqualValues(t, 1, count)
}

// A transaction of GORM's is tried again as a whole by Retry.
func TestGORMRetry(t *testing.T) {
	g := openGORM(t)
	failed := errors.New("once")
	runs := 0
	err := driver.Retry(t.Context(), nil, func(ctx context.Context) error {
		runs++
		return g.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			if err := tx.Create(&customer{Email: "a", Age: 1}).Error; err != nil {
				return err
			}
			return failed
		})
	})
	require.ErrorIs(t, err, failed)
	require.Equal(t, 1, runs, "an error of the application's isn't tried again")
}
