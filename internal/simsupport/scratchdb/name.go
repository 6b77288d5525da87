package scratchdb

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"strconv"
)

// databaseName returns a name that needs no quotes. The checksum marks the database as ours from its
// first moment, which a COMMENT ON DATABASE couldn't: the process may be killed before it.
func databaseName(purpose string, key int64, number int) string {
	return withChecksum(fmt.Sprintf("anywriter_%s_%016x_%d", purpose, key, number))
}

func withChecksum(stem string) string {
	return fmt.Sprintf("%s_%08x", stem, crc32.ChecksumIEEE([]byte(stem)))
}

var namePattern = regexp.MustCompile(`^(anywriter_[a-z]+_([0-9a-f]{16})_[0-9]+)_[0-9a-f]{8}$`)

// keyOf returns the lock key in a name. ok is false unless databaseName has made the name.
func keyOf(name string) (key int64, ok bool) {
	match := namePattern.FindStringSubmatch(name)
	if match == nil || withChecksum(match[1]) != name {
		return 0, false
	}
	key, err := strconv.ParseInt(match[2], 16, 64)
	return key, err == nil
}
