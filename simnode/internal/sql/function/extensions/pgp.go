package extensions

import (
	"bytes"
	"compress/flate"
	"compress/zlib"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha1" //nolint:gosec // the format has it
	"crypto/subtle"
	"encoding/binary"
	"io"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// The numbers of OpenPGP (RFC 4880) for messages under a password, as pgcrypto writes them by default.
const (
	packetKey         = 3
	packetCompressed  = 8
	packetLiteral     = 11
	packetSealed      = 18
	keyVersion        = 4
	cipherAES128      = 7 // AES-192 and AES-256 follow
	saltedAndRepeated = 3
	hashSHA1          = 2
	repeat64KiB       = 96
	keyPacketBytes    = 13
	checkHeader       = "\xd3\x14"
	prefixBytes       = aes.BlockSize + 2
)

func corrupt() error { return sqlerr.New("39000", "Wrong key or corrupt data") }

// pgpOptions reads the third argument, if there is one.
func pgpOptions(args []types.Datum) (algorithm, compression byte, err error) {
	algorithm = cipherAES128
	if len(args) < 3 {
		return algorithm, 0, nil
	}
	for option := range strings.SplitSeq(strings.Join(strings.Fields(strings.ToLower(args[2].(string))), ""), ",") {
		switch option {
		case "", "cipher-algo=aes", "cipher-algo=aes128", "s2k-mode=3", "s2k-digest-algo=sha1":
		case "cipher-algo=aes192":
			algorithm = cipherAES128 + 1
		case "cipher-algo=aes256":
			algorithm = cipherAES128 + 2
		case "compress-algo=0", "compress-algo=1", "compress-algo=2":
			compression = option[len(option)-1] - '0'
		default:
			return 0, 0, sqlerr.Unsupported("the PGP option " + option)
		}
	}
	return algorithm, compression, nil
}

// pgpCipher derives the key from a password as a key packet says (section 3.7.1.3).
func pgpCipher(packet []byte, password string) (cipher.Block, error) {
	if len(packet) != keyPacketBytes || packet[1]-cipherAES128 > 2 || packet[2] != saltedAndRepeated || packet[3] != hashSHA1 {
		return nil, sqlerr.Unsupported("a PGP message with this cipher or kind of key")
	}
	input, count := append(bytes.Clone(packet[4:12]), password...), packet[12]
	total := max((16+int(count&15))<<(count>>4+6), len(input))
	input = bytes.Repeat(input, total/len(input)+1)[:total]
	first, second := sha1.Sum(input), sha1.Sum(append([]byte{0}, input...))
	return aes.NewCipher(append(first[:], second[:]...)[:16+8*(packet[1]-cipherAES128)])
}

// feedback is the mode CFB with a first vector of zeros.
func feedback(block cipher.Block, in []byte, encrypting bool) []byte {
	out, mask, sealed := make([]byte, len(in)), make([]byte, aes.BlockSize), in
	if encrypting {
		sealed = out
	}
	for at := 0; at < len(in); at += aes.BlockSize {
		block.Encrypt(mask, mask)
		subtle.XORBytes(out[at:], in[at:], mask)
		copy(mask, sealed[at:])
	}
	return out
}

func packet(tag byte, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	if len(body) < 192 {
		return append([]byte{0xc0 | tag, byte(len(body))}, body...)
	}
	return append(binary.BigEndian.AppendUint32([]byte{0xc0 | tag, 255}, uint32(len(body))), body...)
}

// cutPacket reads a packet, which may come in parts (section 4.2.2). body is nil if b doesn't begin with one of that tag.
func cutPacket(tag byte, b []byte) (body, rest []byte) {
	b, more := bytes.CutPrefix(b, []byte{0xc0 | tag})
	for more {
		var head [5]byte
		copy(head[:], b)
		size, used := int64(head[0]), int64(1)
		switch more = size >= 224 && size < 255; {
		case more:
			size = 1 << (size & 31)
		case size == 255:
			size, used = int64(binary.BigEndian.Uint32(head[1:])), 5
		case size >= 192:
			size, used = (size-192)<<8+int64(head[1])+192, 2
		}
		if used+size > int64(len(b)) {
			return nil, nil
		}
		body, b = append(body, b[used:used+size]...), b[used+size:]
	}
	return body, b
}

func pgpEncrypt(c *core.Context, args []types.Datum) (types.Datum, error) {
	algorithm, compression, err := pgpOptions(args)
	if err != nil {
		return nil, err
	}
	key := append(append([]byte{keyVersion, algorithm, saltedAndRepeated, hashSHA1}, random(c, 8)...), repeat64KiB)
	block, err := pgpCipher(key, args[1].(string))
	if err != nil {
		return nil, err
	}
	head := []byte{'b', 0, 0, 0, 0, 0} // no name and no date
	if _, ok := args[0].(string); ok {
		head[0] = 't'
	}
	data := packet(packetLiteral, head, bytesOf(args[0]))
	if compression != 0 {
		data = packet(packetCompressed, compress(compression, data))
	}
	prefix := random(c, aes.BlockSize)
	data = slices.Concat(prefix, prefix[aes.BlockSize-2:], data, []byte(checkHeader))
	sum := sha1.Sum(data)
	return append(packet(packetKey, key), packet(packetSealed, []byte{1}, feedback(block, append(data, sum[:]...), true))...), nil
}

// compress writes the number of the algorithm, 1 for plain DEFLATE and 2 for zlib, then the data.
func compress(algorithm byte, data []byte) []byte {
	out := bytes.NewBuffer([]byte{algorithm})
	var w io.WriteCloser = zlib.NewWriter(out)
	if algorithm == 1 {
		w, _ = flate.NewWriter(out, flate.DefaultCompression)
	}
	_, _ = w.Write(data) // a buffer takes all
	_ = w.Close()
	return out.Bytes()
}

// maxValueBytes is PostgreSQL's limit of one value.
const maxValueBytes = 1 << 30

// expand is the inverse of compress. What it gives for broken data is no whole packet.
func expand(body []byte) []byte {
	skip := 1
	if body[0] == 2 {
		skip = min(3, len(body)) // zlib's header
	}
	data, _ := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(body[skip:])), maxValueBytes))
	return data
}

// unseal gives the body of a message's literal packet.
func unseal(message []byte, password string) ([]byte, error) {
	key, rest := cutPacket(packetKey, message)
	sealed, _ := cutPacket(packetSealed, rest)
	if key == nil || len(sealed) <= prefixBytes+sha1.Size {
		return nil, corrupt()
	}
	block, err := pgpCipher(key, password)
	if err != nil {
		return nil, err
	}
	data := feedback(block, sealed[1:], false)
	sum := sha1.Sum(data[:len(data)-sha1.Size])
	if !bytes.HasSuffix(data, sum[:]) {
		return nil, corrupt()
	}
	data = data[prefixBytes:]
	if body, _ := cutPacket(packetCompressed, data); body != nil {
		data = expand(body)
	}
	if data, _ = cutPacket(packetLiteral, data); len(data) < 2 || len(data) < 6+int(data[1]) {
		return nil, corrupt()
	}
	return data, nil
}

func pgpDecrypt(text bool) core.Code {
	return core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
		if _, _, err := pgpOptions(args); err != nil {
			return nil, err
		}
		literal, err := unseal(args[0].([]byte), args[1].(string))
		if err != nil {
			return nil, err
		}
		data := literal[6+int(literal[1]):]
		if !text {
			return data, nil
		}
		if literal[0] == 'b' {
			return nil, sqlerr.New("39000", "Not text data")
		}
		return types.ParseText(types.Text, types.NoTypmod, string(data))
	}}
}
