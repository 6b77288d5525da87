package diskcache

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func newFolder(t *testing.T) Folder {
	return Folder{Path: filepath.Join(t.TempDir(), "cache"), MaxBytes: 1 << 20}
}

// load returns the kept text of a key, or else "built" after it has offered a new entry.
func load(f Folder, key byte, text string, lifetime time.Duration) (got string) {
	f.Load(Key{key}, func(data []byte) error { got = string(data); return nil }, func() Entry {
		got = "built"
		return Entry{[]byte(text), lifetime}
	})
	return got
}

func TestLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFolder(t)
		require.Equal(t, "built", load(f, 1, "brief", time.Minute))
		require.Equal(t, "built", load(f, 2, "lasting", 0))
		virtualtime.Sleep(time.Minute - time.Second)
		require.Equal(t, "brief", load(f, 1, "", 0))
		virtualtime.Sleep(time.Second)
		require.Equal(t, "built", load(f, 1, "new", time.Minute))
		require.Equal(t, "new", load(f, 1, "", 0))
		require.Equal(t, "lasting", load(f, 2, "", 0))
	})
}

func TestDamagedFileCostsABuild(t *testing.T) {
	f := newFolder(t)
	load(f, 1, "data", 0)
	whole, err := os.ReadFile(f.name(Key{1}))
	require.NoError(t, err)
	for i := range whole {
		flipped := append([]byte(nil), whole...)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, whole[:i]} {
			require.NoError(t, os.WriteFile(f.name(Key{1}), damaged, 0o600))
			require.Equal(t, "built", load(f, 1, "data", 0), "byte %d", i)
		}
	}
	require.Equal(t, "data", load(f, 1, "", 0))
	require.NoError(t, os.WriteFile(f.name(Key{2}), whole, 0o600))
	require.Equal(t, "built", load(f, 2, "", 0), "the file of another key")

	f.Load(Key{1}, func([]byte) error { return errors.New("unreadable") }, func() Entry { return Entry{Data: []byte("again")} })
	require.Equal(t, "again", load(f, 1, "", 0))
}

func TestUnusableFolderCostsABuild(t *testing.T) {
	f := newFolder(t)
	require.NoError(t, os.WriteFile(f.Path, nil, 0o600))
	for range 2 {
		require.Equal(t, "built", load(f, 1, "data", 0))
	}
}

func TestCallsThatStartTogetherBuildOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFolder(t)
		var builds, uses atomic.Int32
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() { // ends with Load
				f.Load(Key{1}, func([]byte) error { uses.Add(1); return nil }, func() Entry {
					builds.Add(1)
					virtualtime.Sleep(time.Second)
					return Entry{Data: []byte("data")}
				})
			})
		}
		all.Wait()
		require.Equal(t, [2]int32{1, 4}, [2]int32{builds.Load(), uses.Load()})
	})
}

func TestStoppedBuilderIsNotAwaitedForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFolder(t)
		unlock, err := f.lock(Key{1})
		require.NoError(t, err)
		defer unlock()
		require.Equal(t, "built", load(f, 1, "data", 0))
		require.Equal(t, "data", load(f, 1, "", 0))
	})
}

func TestLeastRecentlyUsedEntryGoes(t *testing.T) {
	f := newFolder(t)
	f.MaxBytes = int64(2 * (headerBytes + 1))
	load(f, 1, "a", 0)
	load(f, 2, "b", 0)
	foreign := filepath.Join(f.Path, "notes.entry")
	require.NoError(t, os.WriteFile(foreign, make([]byte, f.MaxBytes), 0o600))
	for i, name := range []string{foreign, f.name(Key{1}), f.name(Key{2})} {
		require.NoError(t, os.Chtimes(name, time.Time{}, time.Unix(int64(1+i), 0)))
	}
	require.Equal(t, "a", load(f, 1, "", 0))
	load(f, 3, "c", 0)
	load(f, 4, string(make([]byte, f.MaxBytes)), 0) // too large to be kept
	require.FileExists(t, foreign)
	for key, kept := range map[byte]bool{1: true, 2: false, 3: true, 4: false} {
		_, err := os.Stat(f.name(Key{key}))
		require.Equal(t, kept, err == nil, "key %d", key)
	}
}
