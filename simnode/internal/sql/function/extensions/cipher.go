package extensions

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// blocks is AES as the arguments of encrypt and decrypt set it up: data, key, perhaps a first
// vector, and a name such as aes-cbc/pad:pkcs.
type blocks struct {
	cipher.Block
	vector          []byte
	chained, padded bool
}

func blocksOf(args []types.Datum) (*blocks, error) {
	whole := args[len(args)-1].(string)
	name, padding, _ := strings.Cut(strings.ToLower(whole), "/")
	name, mode, _ := strings.Cut(name, "-")
	key := args[1].([]byte)
	switch {
	case slices.Contains([]string{"bf", "blowfish", "des", "3des", "des3", "cast5"}, name):
		return nil, sqlerr.Unsupported("the cipher " + name)
	case name != "aes" && name != "rijndael", mode != "" && mode != "cbc" && mode != "ecb", padding != "" && padding != "pad:pkcs" && padding != "pad:none":
		return nil, sqlerr.New("22023", "Cannot use \"%s\": No such cipher algorithm", whole)
	}
	full := make([]byte, min(max((len(key)+7)/8*8, 16), 32))
	copy(full, key)
	block, err := aes.NewCipher(full)
	b := &blocks{Block: block, vector: make([]byte, aes.BlockSize), chained: mode != "ecb", padded: padding != "pad:none"}
	if len(args) > 3 {
		copy(b.vector, args[2].([]byte))
	}
	return b, err
}

// change runs the cipher over data, in place.
func (b *blocks) change(data []byte, chain func(cipher.Block, []byte) cipher.BlockMode, one func(dst, src []byte)) {
	if b.chained {
		chain(b.Block, b.vector).CryptBlocks(data, data)
		return
	}
	for block := range slices.Chunk(data, aes.BlockSize) {
		one(block, block)
	}
}

func encrypt(_ *core.Context, args []types.Datum) (types.Datum, error) {
	b, err := blocksOf(args)
	if err != nil {
		return nil, err
	}
	data := bytes.Clone(args[0].([]byte))
	if n := aes.BlockSize - len(data)%aes.BlockSize; b.padded {
		data = append(data, bytes.Repeat([]byte{byte(n)}, n)...)
	} else if n != aes.BlockSize {
		return nil, sqlerr.New("39000", "encrypt error: Encryption failed")
	}
	b.change(data, cipher.NewCBCEncrypter, b.Encrypt)
	return data, nil
}

func decrypt(_ *core.Context, args []types.Datum) (types.Datum, error) {
	b, err := blocksOf(args)
	if err != nil {
		return nil, err
	}
	data, failed := bytes.Clone(args[0].([]byte)), sqlerr.New("39000", "decrypt error: Decryption failed")
	if len(data)%aes.BlockSize != 0 || b.padded && len(data) == 0 {
		return nil, failed
	}
	if b.change(data, cipher.NewCBCDecrypter, b.Decrypt); !b.padded {
		return data, nil
	}
	n := data[len(data)-1]
	data, ok := bytes.CutSuffix(data, bytes.Repeat([]byte{n}, int(n)))
	if !ok || n == 0 || n > aes.BlockSize {
		return nil, failed
	}
	return data, nil
}
