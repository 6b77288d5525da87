package dsn

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var randomSeed = flag.Uint64("dsn.seed", 1, "the seed of TestRandomNames")

// parts is what a name says.
type parts struct {
	user, password, database, application string
	hosts                                 []string
	ports                                 []int
}

// text returns a random text of up to 12 characters, some of which must be quoted.
func text(r *rand.Rand, least int) string {
	const plain, odd = "abcXYZ0189_-.", " /?#@:%&=+,;'\"\\$!*()[]{}<>|^~`é世\t"
	var b strings.Builder
	for range least + r.IntN(12) {
		if r.IntN(3) == 0 {
			runes := []rune(odd)
			b.WriteRune(runes[r.IntN(len(runes))])
		} else {
			b.WriteByte(plain[r.IntN(len(plain))])
		}
	}
	return b.String()
}

func randomParts(r *rand.Rand) parts {
	p := parts{user: text(r, 1), password: text(r, 1), database: text(r, 1), application: text(r, 1)}
	kinds := []string{"h%d", "db-%d.eu_west.example.org", "10.0.0.%d", "fd00::%d", "/run/pg %d"}
	for i := range 1 + r.IntN(4) {
		p.hosts = append(p.hosts, fmt.Sprintf(kinds[r.IntN(len(kinds))], i+1))
		p.ports = append(p.ports, 1+r.IntN(65535))
	}
	return p
}

// keywords writes p with random order, quotes, escapes and white space.
func (p parts) keywords(r *rand.Rand) string {
	ports := make([]string, len(p.ports))
	for i, n := range p.ports {
		ports[i] = strconv.Itoa(n)
	}
	pairs := [][2]string{
		{"user", p.user},
		{"password", p.password},
		{[]string{"dbname", "database"}[r.IntN(2)], p.database},
		{"application_name", p.application},
		{"host", strings.Join(p.hosts, ",")},
		{"port", strings.Join(ports, ",")},
	}
	r.Shuffle(len(pairs), func(i, j int) { pairs[i], pairs[j] = pairs[j], pairs[i] })
	space := func(least int) string {
		return strings.Repeat([]string{" ", "\n", "\t", "\r\n"}[r.IntN(4)], least+r.IntN(2))
	}
	var b strings.Builder
	for _, pair := range pairs {
		b.WriteString(pair[0] + space(0) + "=" + space(0))
		if r.IntN(2) == 0 {
			b.WriteString("'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(pair[1]) + "'" + space(1))
			continue
		}
		for _, c := range pair[1] { // every odd character escaped
			if strings.ContainsRune(" /?#@:%&=+,;'\"\\\t", c) {
				b.WriteByte('\\')
			}
			b.WriteRune(c)
		}
		b.WriteString(space(1))
	}
	return b.String()
}

// url writes p as net/url does, or with everything encoded, in the places that libpq
// allows.
func (p parts) url(r *rand.Rand) string {
	escape := encode
	if r.IntN(2) == 0 {
		escape = func(s string) string { // as little as possible
			return strings.NewReplacer("%", "%25", " ", "%20", "/", "%2F", "?", "%3F", "#", "%23", "@", "%40", ":", "%3A",
				"&", "%26", "=", "%3D", ",", "%2C", ";", "%3B", "'", "%27", `"`, "%22", `\`, "%5C", "\t", "%09").Replace(s)
		}
	}
	userinfo := escape(p.user) + ":" + escape(p.password)
	if r.IntN(3) == 0 {
		userinfo = strings.ReplaceAll(url.UserPassword(p.user, p.password).String(), "'", "%27")
	}
	authority := make([]string, len(p.hosts))
	for i, h := range p.hosts {
		if h = escape(h); strings.Contains(p.hosts[i], "::") {
			h = "[" + p.hosts[i] + "]"
		}
		authority[i] = h + ":" + strconv.Itoa(p.ports[i])
	}
	return "postgres://" + userinfo + "@" + strings.Join(authority, ",") + "/" + escape(p.database) +
		"?application_name=" + escape(p.application)
}

// TestRandomNames writes random parts in random ways and holds that Parse gives the
// parts back, and that pgx reads the name in the same way.
func TestRandomNames(t *testing.T) {
	clearEnv(t)
	t.Logf("again: go test ./internal/dsn -run TestRandomNames -dsn.seed=%d", *randomSeed)
	r := rand.New(rand.NewPCG(*randomSeed, 0))
	for range 1000 {
		p := randomParts(r)
		name := p.keywords(r)
		if r.IntN(2) == 0 {
			name = p.url(r)
		}
		c, err := Parse(name)
		require.NoError(t, err, "%q", name)
		theirs, err := pgx.ParseConfig(name)
		require.NoError(t, err, "%q", name)
		require.Len(t, c.Nodes, len(p.hosts), "%q", name)
		for i, n := range c.Nodes {
			got := parts{n.Conn.User, n.Conn.Password, n.Conn.Database, n.Conn.RuntimeParams["application_name"], []string{n.Conn.Host}, []int{int(n.Conn.Port)}}
			require.Equal(t, parts{p.user, p.password, p.database, p.application, p.hosts[i : i+1], p.ports[i : i+1]}, got, "%q", name)
		}
		assert.Equal(t, theirs.Password, c.Nodes[0].Conn.Password, "%q", name)
		assert.Equal(t, theirs.RuntimeParams, c.Nodes[0].Conn.RuntimeParams, "%q", name)
	}
}

// TestMistypedNames changes one or two characters of a right name into special ones. It
// is refused, or it shows nothing of its marked password.
func TestMistypedNames(t *testing.T) {
	clearEnv(t)
	t.Logf("again: go test ./internal/dsn -run TestMistypedNames -dsn.seed=%d", *randomSeed)
	r := rand.New(rand.NewPCG(*randomSeed, 1))
	const odd = " /?#@:%&=,;'\"\\"
	for range 2000 {
		p := randomParts(r)
		p.password = secretHalves[0] + specials[r.IntN(len(specials))] + secretHalves[1]
		name := p.keywords(r)
		if r.IntN(2) == 0 {
			name = p.url(r)
		}
		for range 1 + r.IntN(2) {
			at := r.IntN(len(name))
			name = name[:at] + string(odd[r.IntN(len(odd))]) + name[at+r.IntN(2):]
		}
		checkPrinted(t, name)
	}
}
