package stmtclass

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestCacheAgreesWithClassify(t *testing.T) {
	const moreThanFit = 3000 // texts of each kind
	kinds := []string{"select %d", "delete from t%d", "set lock_timeout = %d", "set lock_timeout = %d; select 1", "select uuidv7(), %d"}
	var callers sync.WaitGroup
	cache := NewCache()
	for _, c := range []*Cache{cache, cache, nil} {
		callers.Go(func() { // ends with its texts
			for i := range moreThanFit * len(kinds) {
				sql := fmt.Sprintf(kinds[i%len(kinds)], i)
				for _, v := range []Version{Version15, Version18, Version15} {
					got, want := c.Classify(v, sql), v.Classify(sql)
					got.version = v // a class may hold for several
					if got != want || c.OnlySets(v, sql) != OnlySets(sql) {
						assert.Fail(t, "the cache is wrong", "%s in version %d", sql, v)
						return
					}
				}
			}
		})
	}
	callers.Wait()
}

func TestCacheKeepsAFrequentTextAfterManyOthers(t *testing.T) {
	cache := NewCache()
	for i := range 20_000 {
		cache.Classify(Version15, fmt.Sprint("select ", i))
	}
	require.Zero(t, testing.AllocsPerRun(10, func() { cache.Classify(Version15, "select a from t") }))
}
