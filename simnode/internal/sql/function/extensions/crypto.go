package extensions

import (
	"crypto/hmac"
	"crypto/md5"  //nolint:gosec // digest offers it
	"crypto/sha1" //nolint:gosec // digest offers it
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func cryptography() table {
	return table{
		"pg_digest":             {Two: digest},
		"pg_hmac":               {Fn: mac},
		"pg_random_bytes":       {Fn: randomBytes},
		"pg_random_uuid":        {Fn: randomUUID},
		"pg_crypt":              {Two: crypt},
		"pg_encrypt":            {Fn: encrypt},
		"pg_encrypt_iv":         {Fn: encrypt},
		"pg_decrypt":            {Fn: decrypt},
		"pg_decrypt_iv":         {Fn: decrypt},
		"pgp_sym_encrypt_text":  {Fn: pgpEncrypt},
		"pgp_sym_encrypt_bytea": {Fn: pgpEncrypt},
		"pgp_sym_decrypt_text":  pgpDecrypt(true),
		"pgp_sym_decrypt_bytea": pgpDecrypt(false),
		"pg_gen_salt":           {Fn: genSalt},
		"pg_gen_salt_rounds":    {Fn: genSalt},
	}
}

var hashes = map[string]func() hash.Hash{
	"md5": md5.New, "sha1": sha1.New, "sha224": sha256.New224, "sha256": sha256.New, "sha384": sha512.New384, "sha512": sha512.New,
}

func hashNamed(name string) (func() hash.Hash, error) {
	plain := strings.NewReplacer("sha-", "sha", "sha2-", "sha").Replace(strings.ToLower(name))
	if h, ok := hashes[plain]; ok {
		return h, nil
	}
	for _, family := range []string{"sha3-", "sha512-", "shake", "ripemd", "blake2", "sm3"} { // OpenSSL has them
		if strings.HasPrefix(plain, family) {
			return nil, sqlerr.Unsupported("the hash algorithm " + name)
		}
	}
	return nil, sqlerr.New("22023", "Cannot use \"%s\": No such hash algorithm", name)
}

// bytesOf reads an argument that is text or bytea.
func bytesOf(d types.Datum) []byte {
	if s, ok := d.(string); ok {
		return []byte(s)
	}
	return d.([]byte)
}

func digest(_ *core.Context, data, name types.Datum) (types.Datum, error) {
	h, err := hashNamed(name.(string))
	if err != nil {
		return nil, err
	}
	sum := h()
	sum.Write(bytesOf(data))
	return sum.Sum(nil), nil
}

func mac(_ *core.Context, args []types.Datum) (types.Datum, error) {
	h, err := hashNamed(args[2].(string))
	if err != nil {
		return nil, err
	}
	sum := hmac.New(h, bytesOf(args[1]))
	sum.Write(bytesOf(args[0]))
	return sum.Sum(nil), nil
}

// maxRandomBytes is the limit of gen_random_bytes.
const maxRandomBytes = 1024

func randomBytes(c *core.Context, args []types.Datum) (types.Datum, error) {
	n := args[0].(int32)
	if n < 1 || n > maxRandomBytes {
		return nil, sqlerr.New("39000", "Length not in range")
	}
	return random(c, int(n)), nil
}
