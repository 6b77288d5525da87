package waiver

import (
	"fmt"
	"hash/crc32"
	"strings"
)

const (
	idPrefix = "dsql_refusal_"
	// The comment follows the statement, so that the positions of errors stay the same.
	opening, closing = "\n/* waive ", " */"
)

// ID returns the ID of a refusal. The key tells it from the statement's other refusals.
func ID(key string) string { return fmt.Sprintf("%s%08x", idPrefix, crc32.ChecksumIEEE([]byte(key))) }

// IsID reports whether the field Routine of an error has the ID of a refusal.
func IsID(routine string) bool { return strings.HasPrefix(routine, idPrefix) }

// Add returns a statement that waives the refusals with these IDs.
func Add(sql string, ids []string) string {
	if len(ids) == 0 {
		return sql
	}
	return strings.TrimSuffix(sql, ";") + opening + strings.Join(ids, " ") + closing
}

// Has reports whether a statement waives the refusal with this ID.
func Has(sql, id string) bool {
	i := strings.LastIndex(sql, opening)
	return i >= 0 && strings.HasSuffix(sql, closing) && strings.Contains(sql[i:], id)
}
