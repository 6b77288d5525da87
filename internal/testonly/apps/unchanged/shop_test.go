package unchanged

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	"gorm.io/gorm/schema"
)

type account struct {
	ID      int
	Balance int
}

// payment has no unique index on Request, so that a payment that is written twice shows.
type payment struct {
	ID                    int
	Request, Payer, Payee int
}

type product struct {
	ID    int
	Likes int
}

type cart struct {
	ID    int
	Items []item `gorm:"constraint:OnDelete:CASCADE"`
}

type item struct {
	ID     int
	CartID int `gorm:"index"`
}

const (
	// accounts is small, so that two payments often share an account.
	accounts = 10
	// cartsAhead is how many bursts before its use a cart is created.
	cartsAhead = 4
)

// shop is a service on GORM.
type shop struct {
	db     *gorm.DB
	prefix string
	// paid has the requests whose payment was acknowledged.
	paid numbers
	// likesSent counts all likes, and likesAcknowledged those that succeeded.
	likesSent, likesAcknowledged atomic.Int64
}

func openGORM(t *testing.T, db *sql.DB, prefix string) *gorm.DB {
	g, err := gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{
		TranslateError: true, Logger: logger.Discard, NamingStrategy: schema.NamingStrategy{TablePrefix: prefix},
	})
	require.NoError(t, err)
	return g
}

// newShop creates the shop's tables, whose names begin with prefix.
func newShop(t *testing.T, db *sql.DB, prefix string) *shop {
	g := openGORM(t, db, prefix)
	require.NoError(t, g.AutoMigrate(&account{}, &payment{}, &product{}, &cart{}, &item{}))
	require.NoError(t, g.Create(&product{ID: 1}).Error)
	for id := 1; id <= accounts; id++ {
		require.NoError(t, g.Create(&account{ID: id}).Error)
	}
	for id := 1; id <= cartsAhead; id++ {
		require.NoError(t, g.Create(&cart{ID: id}).Error)
	}
	return &shop{db: g, prefix: prefix}
}

func (s *shop) serve(ctx context.Context, n int) (writes bool, err error) {
	db, cartID := s.db.WithContext(ctx), 1+n/burstSize
	switch n % burstSize {
	case 0, 4:
		return true, s.pay(db, n)
	case 1:
		return true, addItem(db, cartID)
	case 2: // races with the request before it
		return true, db.Delete(&cart{ID: cartID}).Error
	case 3:
		return false, db.Order("balance desc").Limit(5).Find(new([]account)).Error
	case 5:
		return true, db.Create(&cart{ID: cartID + cartsAhead}).Error
	case 6:
		return true, s.like(db)
	default:
		return false, db.Preload("Items").Find(new([]cart), cartID).Error
	}
}

// pay updates the accounts in the order of their IDs, so that payments don't deadlock.
func (s *shop) pay(db *gorm.DB, n int) error {
	random := rand.New(rand.NewPCG(1, uint64(n)))
	payer := 1 + random.IntN(accounts-1)
	payee := payer + 1 + random.IntN(accounts-payer)
	err := db.Transaction(func(tx *gorm.DB) error {
		var from account
		if err := tx.First(&from, payer).Error; err != nil {
			return err
		}
		if err := tx.Model(&from).Update("balance", gorm.Expr("balance - 1")).Error; err != nil {
			return err
		}
		if err := tx.Model(&account{ID: payee}).Update("balance", gorm.Expr("balance + 1")).Error; err != nil {
			return err
		}
		return tx.Create(&payment{Request: n, Payer: payer, Payee: payee}).Error
	})
	if err == nil {
		s.paid.append(n)
	}
	return err
}

func addItem(db *gorm.DB, cartID int) error {
	err := db.Create(&item{CartID: cartID}).Error
	if errors.Is(err, gorm.ErrForeignKeyViolated) {
		return nil // "no such cart" is a correct response
	}
	return err
}

func (s *shop) like(db *gorm.DB) error {
	s.likesSent.Add(1)
	err := db.Model(&product{ID: 1}).Update("likes", gorm.Expr("likes + 1")).Error
	if err == nil {
		s.likesAcknowledged.Add(1)
	}
	return err
}

func (s *shop) audit(t *testing.T, db *sql.DB) (d damage) {
	g := openGORM(t, db, s.prefix)
	var orphans int64
	require.NoError(t, g.Model(&item{}).Where("cart_id not in (?)", g.Model(&cart{}).Select("id")).Count(&orphans).Error)
	d.orphans = int(orphans)

	var payments []payment
	require.NoError(t, g.Find(&payments).Error)
	var requests []int
	balances := map[int]int{}
	for _, p := range payments {
		requests = append(requests, p.Request)
		balances[p.Payer]--
		balances[p.Payee]++
	}
	d.compare(s.paid.all, requests)
	var all []account
	require.NoError(t, g.Find(&all).Error)
	for _, a := range all {
		if a.Balance != balances[a.ID] {
			d.lost++
		}
	}

	var liked product
	require.NoError(t, g.First(&liked).Error)
	d.lost += max(0, int(s.likesAcknowledged.Load())-liked.Likes)
	d.doubled += max(0, liked.Likes-int(s.likesSent.Load()))
	return d
}
