package dsn

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// pair is a key of a name and its value, both without quotes and escapes.
type pair struct {
	key, value string
	// doubtful says that the key may be a part of a password, and isn't shown.
	doubtful bool
}

// isSecret reports whether the value is one.
func (p pair) isSecret() bool { return p.key == "password" || p.key == "sslpassword" }

// isHarmless reports whether the value certainly holds no part of a password. The rest
// of a password without the necessary quotes is read as further keys.
func (p pair) isHarmless() bool { return !p.isSecret() && isKnown(p.key) }

// read returns the pairs of one name in their order.
func read(name string) ([]pair, error) {
	reader := readKeywords
	if isURL(name) {
		reader = readURL
	}
	pairs, err := reader(name)
	if err != nil {
		return nil, err
	}
	for _, p := range pairs {
		if !isPlainKey(strings.ReplaceAll(p.key, "-", "_")) {
			return nil, unknownKey(p.key, true)
		}
	}
	return trimLists(pairs), nil
}

// parse has pgx read the pairs. The last of several values counts. pgx reads neither a
// service file nor a password file.
func parse(pairs []pair) (*pgx.ConnConfig, error) {
	// pgx builds a TLS configuration for each host, so the hosts are counted first.
	if err := checkHostCount(strings.Count(setting(pairs, "host", "PGHOST"), ",") + 1); err != nil {
		return nil, err
	}
	hiding, remove := hideService()
	defer remove()
	var b strings.Builder
	for _, p := range slices.Concat(pairs, hiding, []pair{{key: "passfile"}}) {
		b.WriteString(p.key + "='")
		for i := range len(p.value) {
			if c := p.value[i]; c == '\'' || c == '\\' {
				b.WriteByte('\\')
			}
			b.WriteByte(p.value[i])
		}
		b.WriteString("' ")
	}
	config, err := pgx.ParseConfig(b.String())
	if err != nil {
		return nil, sanitise(err)
	}
	return config, nil
}

// last returns the last value of a key, which is the one that counts.
func last(pairs []pair, keys ...string) (string, bool) {
	for _, p := range slices.Backward(pairs) {
		if slices.Contains(keys, p.key) {
			return p.value, true
		}
	}
	return "", false
}

// refuseSeveral returns an error if a list (host, port, hostaddr) or one of the
// driver's own keys is given twice with different values. For other keys the last value
// counts, as in libpq, so that a program can override them.
func refuseSeveral(pairs []pair) error {
	seen := make(map[string]string)
	for _, p := range pairs {
		before, twice := seen[p.key]
		seen[p.key] = p.value
		if !twice || before == p.value {
			continue
		}
		if p.key == "host" || p.key == "port" || p.key == "hostaddr" {
			return fmt.Errorf("dsn: %s is given twice with different values: write one list, %s=a,b", p.key, p.key)
		}
		if isOwn(p.key) {
			return fmt.Errorf("dsn: %s is given twice with different values", p.key)
		}
	}
	return nil
}

var errKeywords = errors.New("dsn: the keyword/value string can't be read: want key=value key='quoted value' …; " +
	`a value with white space stands in quotes, with \' for a quote in it`)

var errNeither = errors.New("dsn: the data source name is neither a URL, postgres://user:password@host:port/database, " +
	"nor a list of keys and values, host=… port=… user=… dbname=…")

// readKeywords reads key=value key='quoted value' by libpq's rules. It refuses a value
// that isn't quoted and holds another pair: its separator isn't white space.
func readKeywords(text string) ([]pair, error) {
	var pairs []pair
	if text != "" && !strings.Contains(text, "=") {
		return nil, errNeither
	}
	doubtful := false
	for text = trimSpace(text); text != ""; text = trimSpace(text) {
		key, rest, found := strings.Cut(text, "=")
		if key = strings.Trim(key, spaces); !found || key == "" || strings.ContainsAny(key, spaces+"\x00") {
			return nil, errKeywords
		}
		value := trimSpace(rest)
		apart := len(value) < len(rest)
		p := pair{key: key, doubtful: doubtful}
		if quoted, isQuoted := strings.CutPrefix(value, "'"); isQuoted {
			end := endOfQuoted(quoted, 0)
			if end == 0 || quoted[end-1] != '\'' || isEscaped(quoted, end-1) {
				return nil, errKeywords
			}
			p.value, text = unescape(quoted[:end-1]), quoted[end:]
			// After a quote inside a password, the rest of the password would be read as keys.
			doubtful = doubtful || text != "" && !isSpace(text[0])
		} else {
			end := endOfBare(value)
			if isListKey(key) {
				end = endOfBareList(value)
			}
			p.value, text = unescape(value[:end]), value[end:]
			if err := checkBare(key, value[:end], apart); err != nil {
				return nil, err
			}
			doubtful = doubtful || !p.isHarmless()
		}
		if strings.Contains(p.value, "\x00") {
			return nil, errKeywords
		}
		pairs = append(pairs, p)
	}
	return pairs, refuseSeveral(pairs)
}

// endOfBare returns where a value without quotes ends: at the first white space that
// isn't escaped.
func endOfBare(text string) int {
	for i := 0; i < len(text); i++ {
		if isSpace(text[i]) {
			return i
		}
		if text[i] == '\\' {
			i++
		}
	}
	return len(text)
}

// isEscaped reports whether a backslash escapes the byte at i.
func isEscaped(text string, i int) bool {
	before := text[:i]
	return (len(before)-len(strings.TrimRight(before, `\`)))%2 == 1
}

// unescape removes backslashes that escape a character, and one at the end.
func unescape(v string) string {
	var b strings.Builder
	for i := 0; i < len(v); i++ {
		if v[i] == '\\' {
			if i++; i == len(v) {
				break
			}
		}
		b.WriteByte(v[i])
	}
	return b.String()
}
