package diskcache

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/gofrs/flock"
)

// A file has the magic, the SHA-256 of all that follows, the key, the time of the build in Unix nanoseconds, the
// lifetime in nanoseconds, and the data. The magic has the format's version.
const (
	magic       = "anywriter cache 1\n"
	headerBytes = len(magic) + 2*sha256.Size + 2*8
)

const (
	// lockTimeout ends the wait for a process that is stopped in its build, as in a debugger.
	lockTimeout = 2 * time.Minute
	// lockInterval is short beside any build that is worth keeping.
	lockInterval = 20 * time.Millisecond
)

// ownFile matches the entries, and the temporary files of killed processes. Other files are never removed.
var ownFile = regexp.MustCompile(`^[0-9a-f]{64}\.(entry|[0-9]+\.tmp)$`)

// Key is a hash of all that a result depends on.
type Key [sha256.Size]byte

// Entry is the result of a build.
type Entry struct {
	Data []byte
	// Lifetime is how long the entry serves, from the beginning of its build. 0 is no limit.
	Lifetime time.Duration
}

// Folder is a cache. Any number of goroutines and processes may use it at once.
type Folder struct {
	// Path is created if it is missing.
	Path string
	// MaxBytes bounds the entries' files together. The least recently used ones go first.
	MaxBytes int64
}

// Load calls use with the data of a key's entry. If there is none, or use fails, it calls build instead, and keeps
// the result unless that has no data. While build runs, other calls with the key wait.
func (f Folder) Load(key Key, use func(data []byte) error, build func() Entry) {
	if f.read(key, use) {
		return
	}
	unlock, err := f.lock(key)
	if err == nil {
		defer unlock()
		if f.read(key, use) {
			return
		}
	}
	began := time.Now()
	if entry := build(); entry.Data != nil && int64(headerBytes+len(entry.Data)) <= f.MaxBytes && f.write(key, entry, began) == nil {
		f.trim()
	}
}

func (f Folder) name(key Key) string {
	return filepath.Join(f.Path, hex.EncodeToString(key[:])+".entry")
}

// lock waits until no other call builds the key's entry. Removing a lock's file would race with its next holder,
// so all keys share 256 empty files.
func (f Folder) lock(key Key) (unlock func(), _ error) {
	if err := os.MkdirAll(f.Path, 0o700); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), lockTimeout)
	defer cancel()
	lock := flock.New(filepath.Join(f.Path, hex.EncodeToString(key[:1])+".lock"))
	_, err := lock.TryLockContext(ctx, lockInterval)
	return func() { _ = lock.Unlock() }, err
}

// read reports whether the key has a whole and current entry, which use has accepted.
func (f Folder) read(key Key, use func([]byte) error) bool {
	file, err := os.ReadFile(f.name(key))
	if err != nil || len(file) < headerBytes || !bytes.HasPrefix(file, []byte(magic)) {
		return false
	}
	sum, body := file[len(magic):][:sha256.Size], file[len(magic)+sha256.Size:]
	if sha256.Sum256(body) != [sha256.Size]byte(sum) || Key(body) != key {
		return false
	}
	times := body[len(key):]
	age := time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(times))))
	lifetime := time.Duration(binary.BigEndian.Uint64(times[8:]))
	if lifetime != 0 && (age < 0 || age >= lifetime) || use(file[headerBytes:]) != nil {
		return false
	}
	_ = os.Chtimes(f.name(key), time.Time{}, time.Now()) // for trim
	return true
}

// write replaces a key's file at once, so that readers need no lock.
func (f Folder) write(key Key, entry Entry, built time.Time) error {
	body := binary.BigEndian.AppendUint64(slices.Clone(key[:]), uint64(built.UnixNano()))
	body = append(binary.BigEndian.AppendUint64(body, uint64(entry.Lifetime)), entry.Data...)
	sum := sha256.Sum256(body)
	temporary, err := os.CreateTemp(f.Path, hex.EncodeToString(key[:])+".*.tmp")
	if err != nil {
		return err
	}
	defer os.Remove(temporary.Name())
	_, err = temporary.Write(slices.Concat([]byte(magic), sum[:], body))
	if err = errors.Join(err, temporary.Close()); err != nil {
		return err
	}
	return os.Rename(temporary.Name(), f.name(key))
}

// trim removes the least recently used files beyond MaxBytes.
func (f Folder) trim() {
	listed, _ := os.ReadDir(f.Path)
	var files []fs.FileInfo
	for _, entry := range listed {
		if info, err := entry.Info(); err == nil && ownFile.MatchString(info.Name()) {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	var sizeBytes int64
	for _, file := range files {
		if sizeBytes += file.Size(); sizeBytes > f.MaxBytes {
			_ = os.Remove(filepath.Join(f.Path, file.Name()))
		}
	}
}
