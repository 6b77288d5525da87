package extensions

import (
	"context"
	"crypto/md5" //nolint:gosec // crypt offers it
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

const cryptDigits = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// bcryptText writes the salts and hashes of bcrypt.
var bcryptText = base64.NewEncoding("./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789").WithPadding(base64.NoPadding)

// crypt hashes a password with the method that the salt names.
func crypt(c *core.Context, password, salt types.Datum) (types.Datum, error) {
	p, s := password.(string), salt.(string)
	switch {
	case strings.HasPrefix(s, "$2a$"):
		return bcrypt(c.Ctx, p, s)
	case strings.HasPrefix(s, "$1$"):
		s, _, _ = strings.Cut(s[3:], "$")
		return md5Crypt(p, s[:min(len(s), 8)]), nil
	case strings.HasPrefix(s, "$2x$"):
		return nil, sqlerr.Unsupported("crypt() with a salt that begins with $2x$")
	case strings.HasPrefix(s, "$2$"):
		return nil, sqlerr.New("39000", "crypt(3) returned NULL")
	case len(s) < 2:
		return nil, errSalt()
	}
	return nil, sqlerr.Unsupported("crypt() with DES")
}

func errSalt() error { return sqlerr.New("22023", "invalid salt") }

// bcrypt is Provos and Mazières' hash. Its setting is $2a$, the logarithm of the rounds in two
// digits, $ and the salt in 22 characters.
func bcrypt(ctx context.Context, password, setting string) (types.Datum, error) {
	const begin, end = 7, 29
	var cost int
	if len(setting) < end || setting[begin-1] != '$' {
		return nil, errSalt()
	}
	salt, err := bcryptText.DecodeString(setting[begin:end])
	if n, scanned := fmt.Sscanf(setting[4:6], "%02d", &cost); err != nil || scanned != nil || n != 1 || cost < 4 || cost > 31 {
		return nil, errSalt()
	}
	key := append([]byte(password), 0)
	key = key[:min(len(key), 72)]
	var words [4]uint32
	for i := range words {
		words[i] = binary.BigEndian.Uint32(salt[4*i:])
	}
	state := freshBlowfish()
	state.expand(key, words)
	for range 1 << cost {
		if ctx != nil && ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		state.expand(key, [4]uint32{})
		state.expand(salt, [4]uint32{})
	}
	hash := []byte("OrpheanBeholderScryDoubt")
	for i := 0; i < len(hash); i += 8 {
		l, r := binary.BigEndian.Uint32(hash[i:]), binary.BigEndian.Uint32(hash[i+4:])
		for range 64 {
			l, r = state.encrypt(l, r)
		}
		binary.BigEndian.PutUint32(hash[i:], l)
		binary.BigEndian.PutUint32(hash[i+4:], r)
	}
	return setting[:begin] + bcryptText.EncodeToString(salt) + bcryptText.EncodeToString(hash[:23]), nil
}

// md5Crypt is Kamp's hash with a thousand rounds of MD5.
func md5Crypt(password, salt string) string {
	sum := md5.Sum([]byte(password + salt + password)) //nolint:gosec // as asked for
	text := []byte(password + "$1$" + salt)
	for n := len(password); n > 0; n -= len(sum) {
		text = append(text, sum[:min(n, len(sum))]...)
	}
	for n := len(password); n > 0; n >>= 1 {
		if n&1 == 1 {
			text = append(text, 0)
		} else {
			text = append(text, password[0])
		}
	}
	sum = md5.Sum(text) //nolint:gosec // as asked for
	for i := range 1000 {
		before, after := string(sum[:]), password
		if i&1 == 1 {
			before, after = after, before
		}
		text = append(text[:0], before...)
		if i%3 != 0 {
			text = append(text, salt...)
		}
		if i%7 != 0 {
			text = append(text, password...)
		}
		sum = md5.Sum(append(text, after...)) //nolint:gosec // as asked for
	}
	var out strings.Builder
	out.WriteString("$1$" + salt + "$")
	for _, p := range [][3]int{{0, 6, 12}, {1, 7, 13}, {2, 8, 14}, {3, 9, 15}, {4, 10, 5}} {
		out.WriteString(cryptNumber(int(sum[p[0]])<<16|int(sum[p[1]])<<8|int(sum[p[2]]), 4))
	}
	return out.String() + cryptNumber(int(sum[11]), 2)
}

// cryptNumber writes a number in so many digits of six bits, the lowest first.
func cryptNumber(n, digits int) string {
	out := make([]byte, digits)
	for i := range out {
		out[i] = cryptDigits[n&63]
		n >>= 6
	}
	return string(out)
}

// genSalt makes a salt for crypt; the rounds are those of the method if none are given, or 0.
func genSalt(c *core.Context, args []types.Datum) (types.Datum, error) {
	rounds := 0
	if len(args) > 1 {
		rounds = int(args[1].(int32))
	}
	lowest, highest, usual := 0, 0, 0
	method := strings.ToLower(args[0].(string))
	switch method {
	case "des":
		lowest, highest, usual = 25, 25, 25
	case "md5":
		lowest, highest, usual = 1000, 1000, 1000
	case "xdes":
		lowest, highest, usual = 1, 1<<24-1, 725
	case "bf":
		lowest, highest, usual = 4, 31, 6
	default:
		return nil, sqlerr.New("22023", "gen_salt: Unknown salt algorithm")
	}
	if rounds == 0 {
		rounds = usual
	}
	if rounds < lowest || rounds > highest || method == "xdes" && rounds%2 == 0 {
		return nil, sqlerr.New("22023", "gen_salt: Incorrect number of rounds")
	}
	digits := func(n int) string {
		out := random(c, n)
		for i := range out {
			out[i] = cryptDigits[out[i]&63]
		}
		return string(out)
	}
	switch method {
	case "des":
		return digits(2), nil
	case "md5":
		return "$1$" + digits(8), nil
	case "xdes":
		return "_" + cryptNumber(rounds, 4) + digits(4), nil
	}
	return fmt.Sprintf("$2a$%02d$", rounds) + bcryptText.EncodeToString(random(c, 16)), nil
}
