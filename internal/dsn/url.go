package dsn

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// The errors for malformed URLs. They name the part of the URL and show none of its
// text.
var (
	errURL = errors.New("dsn: the URL can't be read: want postgres://user:password@host:port,host:port/database?key=value&…, " +
		"with special characters percent-encoded")
	errURLUser = errors.New("dsn: the user name in the URL holds a character that must be percent-encoded, " +
		`or a ":" that must not be: want postgres://user:password@host`)
	errURLHost = errors.New("dsn: the host in the URL can't be read: hosts are separated by commas, an IPv6 address stands in brackets, [::1]:5432, " +
		`and a "/", "@" or "?" in a user name or password is written %2F, %40 or %3F`)
	errURLs     = errors.New(`dsn: the host, a parameter or the database in the URL goes on with another URL: several URLs are separated by ";"`)
	errURLQuery = errors.New(`dsn: the parameters of the URL can't be read: want ?key=value&key=value, ` +
		`with "&", "=", "#" and white space in a value written %26, %3D, %23 and %20`)
)

// readURL reads a URL by libpq's rules, which aren't those of net/url: the user and
// password end at the first "@" unless a "/" stands before it, and hosts and ports are
// lists. It refuses texts that libpq would accept as a host or a database but that can
// only be a mistake, above all the rest of a password that isn't encoded.
func readURL(text string) ([]pair, error) {
	kind, rest, _ := cutScheme(text)
	for i := range len(rest) {
		if strings.IndexByte(",|"+spaces, rest[i]) >= 0 && isURL(rest[i+1:]) {
			return nil, errURLs
		}
	}
	if strings.ContainsFunc(text, isControl) {
		return nil, errors.New("dsn: the URL holds a line break or another control character")
	}
	var pairs []pair
	if i := endOfUserinfo(rest); i >= 0 {
		user, err := readUserinfo(rest[:i])
		if err != nil {
			return nil, err
		}
		pairs, rest = user, rest[i+1:]
	}
	end := strings.IndexAny(rest, "/?")
	if end < 0 {
		end = len(rest)
	}
	hosts, err := readAuthority(rest[:end])
	if err != nil {
		return nil, err
	}
	pairs = append(pairs, hosts...)
	path, query, _ := strings.Cut(rest[end:], "?")
	// Many URLs end with a "/"; one after the database is allowed.
	path = strings.TrimSuffix(strings.TrimPrefix(path, "/"), "/")
	if err := checkPath(path); err != nil {
		return nil, err
	}
	if path != "" {
		name, ok := decode(path)
		if !ok {
			return nil, errURL
		}
		pairs = append(pairs, pair{key: "dbname", value: name})
	}
	parameters, err := readQuery(query, kind)
	return append(pairs, parameters...), err
}

// checkPath refuses characters that, unless they are encoded, get into the database's
// name only by a mistake.
func checkPath(path string) error {
	i := strings.IndexAny(path, `@&=,;:#'"\`)
	if i < 0 {
		return nil
	}
	cause := ""
	switch {
	case strings.Contains(path, "://"):
		cause = `several URLs are separated by ";"`
	case strings.Contains(path, "@"):
		cause = `an "@" or "/" in a user name or password is written %40 or %2F`
	case strings.ContainsAny(path, "&="):
		cause = `the first parameter stands behind "?", the others behind "&"`
	case strings.HasSuffix(path, ","):
		cause = "leave it out at the end"
	default:
		cause = "leave it out, or percent-encode it if it belongs to the name"
	}
	return fmt.Errorf("dsn: the database in the URL holds a %s: %s", quoted(path[i]), cause)
}

// quoted is how an error shows a character.
func quoted(c byte) string {
	if c == '"' {
		return "double quote"
	}
	return `"` + string(c) + `"`
}

// endOfUserinfo returns where the "@" behind user and password stands in a URL
// without its scheme, or -1. A "/" or white space before it says that it belongs to
// something else.
func endOfUserinfo(rest string) int {
	if i := strings.IndexAny(rest, "@/"+spaces); i >= 0 && rest[i] == '@' {
		return i
	}
	return -1
}

// readUserinfo reads user:password.
func readUserinfo(text string) ([]pair, error) {
	var pairs []pair
	user, password, colon := strings.Cut(text, ":")
	name, ok := decode(user)
	// There is no password: a ":" may be encoded, or another character may stand in its
	// place.
	joined := !colon && (strings.Contains(name, ":") || strings.ContainsAny(user, ",;&="))
	if !ok || joined || strings.ContainsAny(user, `?#'"\`) {
		return nil, errURLUser
	}
	if name != "" {
		pairs = append(pairs, pair{key: "user", value: name})
	}
	if secret, ok := decode(password); !ok {
		return nil, errors.New(`dsn: the password in the URL holds a "%" that must be written %25`)
	} else if secret != "" {
		pairs = append(pairs, pair{key: "password", value: secret})
	}
	return pairs, nil
}

// readAuthority reads host:port,host:port.
func readAuthority(text string) ([]pair, error) {
	var hosts, ports []string
	for item := range strings.SplitSeq(trimList(text), ",") {
		name, port := item, ""
		if strings.HasPrefix(item, "[") {
			address, behind, closed := strings.Cut(item[1:], "]")
			if !closed || address == "" || behind != "" && behind[0] != ':' || isMalformedIPv6(address) {
				return nil, errURLHost
			}
			name, port = address, strings.TrimPrefix(behind, ":")
		} else if before, after, hasPort := strings.Cut(item, ":"); hasPort {
			name, port = before, after
			if strings.ContainsAny(port, ":@") {
				return nil, errURLHost
			}
		}
		if strings.ContainsAny(name, `@#&='"`+spaces) { // the rest of a password, or another key
			return nil, errHost
		}
		name, ok := decode(name)
		port, ok2 := decode(port)
		if !ok || !ok2 {
			return nil, errURLHost
		}
		hosts, ports = append(hosts, name), append(ports, port)
	}
	var pairs []pair
	if all := strings.Join(hosts, ","); all != "" {
		pairs = append(pairs, pair{key: "host", value: all})
	}
	// A list of hosts without ports doesn't use the ports of the environment, which belong
	// to another list.
	if all := strings.Join(ports, ","); all != "" {
		pairs = append(pairs, pair{key: "port", value: all})
	}
	return pairs, nil
}

// isMalformedIPv6 reports whether text consists of the characters of an IPv6 address, but
// isn't one. Other text in brackets may be meant for a DialFunc.
func isMalformedIPv6(text string) bool {
	_, err := netip.ParseAddr(text)
	return err != nil && strings.Contains(text, ":") && strings.Trim(text, "0123456789abcdefABCDEF:.") == ""
}

// readQuery reads key=value&key=value.
func readQuery(query string, kind scheme) ([]pair, error) {
	var pairs []pair
	// In a password that isn't encoded, a "?" behind a "/" begins what looks like keys.
	doubtful := strings.ContainsAny(query, "@:/#")
	for item := range strings.SplitSeq(query, "&") {
		if item == "" {
			continue
		}
		k, v, found := strings.Cut(item, "=")
		key, ok := decode(k)
		if isListKey(key) {
			v = trimList(v)
		}
		value, ok2 := decode(v)
		p := pair{key: key, value: value, doubtful: doubtful}
		if !found || strings.Contains(v, "=") || !ok || !ok2 || strings.Contains(v, "#") && !p.isSecret() {
			return nil, errURLQuery
		}
		if err := checkOdd(key, v); err != nil {
			return nil, err
		}
		if kind.jdbc && key == "ssl" {
			if value == "false" || strings.Contains(query, "sslmode=") {
				continue // as there, where sslmode counts more
			}
			p = pair{key: "sslmode", value: "verify-full"}
		}
		pairs = append(pairs, p)
		doubtful = doubtful || !p.isHarmless()
	}
	if kind.dialect {
		pairs = joinHosts(pairs)
	}
	return pairs, refuseSeveral(pairs)
}

// joinHosts makes one list of several parameters host, as SQLAlchemy writes them.
func joinHosts(pairs []pair) []pair {
	var out []pair
	var hosts []string
	first := -1
	for _, p := range pairs {
		if p.key == "host" {
			if hosts = append(hosts, p.value); first >= 0 {
				continue
			}
			first = len(out)
		}
		out = append(out, p)
	}
	if first >= 0 {
		out[first].value = strings.Join(hosts, ",")
	}
	return out
}

// decode undoes percent-encoding as libpq does: "+" is itself, spaces around a part
// don't count, and those inside it aren't allowed.
func decode(text string) (string, bool) {
	text = strings.Trim(text, " ")
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '%' {
			if i+2 >= len(text) {
				return "", false
			}
			high, low := hexDigit(text[i+1]), hexDigit(text[i+2])
			if c = byte(high<<4 | low); high < 0 || low < 0 || c == 0 {
				return "", false
			}
			i += 2
		} else if c == ' ' {
			return "", false
		}
		b.WriteByte(c)
	}
	return b.String(), true
}

// hexDigit returns the value of a hexadecimal digit, or -1.
func hexDigit(c byte) int { return strings.IndexByte("0123456789abcdef", c|0x20) }

func isControl(r rune) bool { return r < ' ' || r == 0x7f }
