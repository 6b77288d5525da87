package dsn

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/internal/spelling"
)

// pgxKeys are the keys that pgx itself understands (version 5.14).
func pgxKeys() []string {
	return []string{
		"host", "port", "database", "dbname", "user", "password", "passfile", "connect_timeout",
		"sslmode", "sslkey", "sslcert", "sslcertmode", "sslrootcert", "sslnegotiation", "sslpassword",
		"sslsni", "krbspn", "krbsrvname", "target_session_attrs", "service", "servicefile",
		"min_protocol_version", "max_protocol_version", "channel_binding", "require_auth",
		"statement_cache_capacity", "description_cache_capacity", "default_query_exec_mode",
	}
}

// startupKeys are the parameters of the start-up packet that aren't settings.
func startupKeys() []string { return []string{"options"} }

// unavailable lists keys that are known but can't be used, with the reason.
func unavailable() map[string]string {
	return map[string]string{
		"gssencmode":     "encryption by GSSAPI isn't implemented; the value must be disable or prefer",
		"gsslib":         "it is libpq's and not implemented",
		"gssdelegation":  "it is libpq's and not implemented",
		"sslcompression": "it isn't implemented; the value must be 0",
		"sslcrl":         "it is libpq's and not implemented",
		"sslcrldir":      "it is libpq's and not implemented",
		"requiressl":     "it is libpq's; use sslmode",
		"requirepeer":    "it is libpq's and not implemented",
	}
}

// checkForeignKey allows a key that isn't ours if pgx or the server can know it.
func checkForeignKey(key string, doubtful bool) error {
	if why, found := unavailable()[key]; found {
		return fmt.Errorf("dsn: the key %s can't be used: %s", key, why)
	}
	name := strings.ToLower(key)
	isSetting := isServerSetting(name) || hasEnginePrefix(name) || isExtensionSetting(key)
	if isSetting || slices.Contains(startupKeys(), key) {
		return nil
	}
	return unknownKey(key, doubtful)
}

// unknownKey is the error for an unknown key. It names the key that was probably
// intended, found by the word's meaning in other tools or else by its spelling. With
// doubtful set, a key that isn't a known word may be a part of a password.
func unknownKey(key string, doubtful bool) error {
	const hint = "a server setting that isn't in the list of known ones can be passed as options='-c name=value'"
	if meant, found := meanings()[plainWord(key)]; found {
		return fmt.Errorf("dsn: unknown key %s; use %s", key, meant)
	}
	if tool, found := withoutCounterpart()[plainWord(key)]; found {
		return fmt.Errorf("dsn: unknown key %s; it is one of %s and has no counterpart here: leave it out", key, tool)
	}
	nearest, distance := nearestKey(key)
	shown := " " + key
	// A word that differs from a key in one letter is a misspelt key and no secret.
	if (doubtful || !isPlainKey(key)) && distance > len(nearest)/5 {
		shown = "; it isn't shown because it may be a part of a password, " +
			"which must be quoted (keyword/value) or percent-encoded (URL) if it holds special characters"
	}
	if distance <= max(2, len(nearest)/4) {
		return fmt.Errorf("dsn: unknown key%s; did you mean %s? (%s)", shown, nearest, hint)
	}
	if 5*distance >= 3*max(len(key), len(nearest)) { // they have too little in common
		return fmt.Errorf("dsn: unknown key%s (%s)", shown, hint)
	}
	return fmt.Errorf("dsn: unknown key%s; the nearest known key is %s (%s)", shown, nearest, hint)
}

// ownNames holds the names of our own keys, of pgxpool's, and of libpq's load_balance_hosts.
var ownNames = sync.OnceValue(func() map[string]bool {
	names := map[string]bool{loadBalanceKey: true}
	for _, k := range append(Keys(), pgxpoolKeys()...) {
		names[k.Name] = true
	}
	return names
})

// isOwn reports whether a key is one of our own.
func isOwn(key string) bool { return ownNames()[key] }

// isKnown reports whether a key is ours, pgx's, libpq's, or a setting of the server, and so
// surely no part of a password.
func isKnown(key string) bool {
	return isOwn(key) || slices.Contains(slices.Concat(pgxKeys(), tcpKeys(), startupKeys()), key) || isServerSetting(strings.ToLower(key))
}

// isPlainKey reports whether key looks like one.
func isPlainKey(key string) bool {
	for i := range len(key) {
		if !isKeyByte(key[i]) {
			return false
		}
	}
	return len(key) > 0 && len(key) <= 63
}

// isExtensionSetting reports whether key is a setting of an extension, which
// the server accepts without knowing it: a name with a dot.
func isExtensionSetting(key string) bool {
	prefix, rest, found := strings.Cut(key, ".")
	return found && prefix != "" && rest != "" && isPlainKey(key)
}

// nearestKey returns the key of ours or pgx's that differs least from key, and
// by how many edits.
func nearestKey(key string) (string, int) {
	best, distance := "", 1<<30
	consider := func(name string) {
		if d := spelling.Distance(strings.ToLower(key), name); d < distance {
			best, distance = name, d
		}
	}
	for _, k := range append(Keys(), pgxpoolKeys()...) {
		consider(k.Name)
	}
	for _, k := range append(pgxKeys(), tcpKeys()...) {
		consider(k)
	}
	consider(loadBalanceKey)
	for _, k := range commonSettings() {
		consider(k)
	}
	return best, distance
}

// commonSettings are the server settings that are offered as the nearest key.
func commonSettings() []string {
	return []string{
		"application_name", "search_path", "statement_timeout", "lock_timeout", "timezone", "datestyle",
		"client_encoding", "idle_in_transaction_session_timeout", "default_transaction_isolation",
		"default_transaction_read_only", "options", "work_mem",
	}
}
