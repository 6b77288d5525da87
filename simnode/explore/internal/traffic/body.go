package traffic

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"io"
	"strings"
	"unicode/utf8"
)

// MaxComparedBytes is the size of the largest body that is compared, before and after decompression.
const MaxComparedBytes = 1 << 20

// Decompress returns at most the first MaxComparedBytes+1 bytes of a body in gzip or deflate, and any
// other body as it is.
func Decompress(body []byte, contentEncoding string) (_ []byte, err error) {
	var r io.Reader
	switch strings.ToLower(contentEncoding) {
	case "gzip", "x-gzip":
		r, err = gzip.NewReader(bytes.NewReader(body))
	case "deflate":
		r, err = zlib.NewReader(bytes.NewReader(body))
	default:
		return body, nil
	}
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, MaxComparedBytes+1))
}

// BodyText returns the value of Response.Body.
func BodyText(body []byte, contentEncoding string) string {
	plain, err := Decompress(body, contentEncoding)
	if err != nil || len(plain) > MaxComparedBytes || !utf8.Valid(plain) || bytes.IndexByte(plain, 0) >= 0 {
		return Uncompared
	}
	return string(plain)
}
