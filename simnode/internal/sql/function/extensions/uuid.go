package extensions

import (
	"crypto/md5"  //nolint:gosec // RFC 4122 wants it for version 3
	"crypto/sha1" //nolint:gosec // RFC 4122 wants it for version 5
	"encoding/binary"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// random gives n random bytes.
func random(c *core.Context, n int) []byte {
	out := make([]byte, 0, n+8)
	for len(out) < n {
		out = binary.LittleEndian.AppendUint64(out, c.Uint64())
	}
	return out[:n]
}

// uuid makes a UUID of 16 bytes or more: RFC 4122, 4.1.3.
func uuid(b []byte, version byte) [16]byte {
	out := [16]byte(b[:16])
	out[6] = out[6]&0x0f | version<<4
	out[8] = out[8]&0x3f | 0x80
	return out
}

func randomUUID(c *core.Context, _ []types.Datum) (types.Datum, error) {
	return uuid(random(c, 16), 4), nil
}

// nameUUID is version 3 or 5: RFC 4122, 4.3.
func nameUUID(version byte) func(*core.Context, types.Datum, types.Datum) (types.Datum, error) {
	return func(_ *core.Context, space, name types.Datum) (types.Datum, error) {
		id := space.([16]byte)
		text := append(id[:], name.(string)...)
		if version == 3 {
			sum := md5.Sum(text)
			return uuid(sum[:], version), nil
		}
		sum := sha1.Sum(text)
		return uuid(sum[:], version), nil
	}
}

// gregorian is where the time of version 1 begins.
var gregorian = time.Date(1582, 10, 15, 0, 0, 0, 0, time.UTC)

// timeUUID is version 1 with a random node, which has the multicast bit: RFC 4122, 4.5.
func timeUUID(c *core.Context, _ []types.Datum) (types.Datum, error) {
	at := c.Now()
	ticks := uint64(at.Unix()-gregorian.Unix())*1e7 + uint64(at.Nanosecond()/100)
	b := make([]byte, 8, 16)
	binary.BigEndian.PutUint32(b, uint32(ticks))
	binary.BigEndian.PutUint16(b[4:], uint16(ticks>>32))
	binary.BigEndian.PutUint16(b[6:], uint16(ticks>>48))
	b = append(b, random(c, 8)...)
	b[10] |= 1
	return uuid(b, 1), nil
}

func uuids() table {
	code := table{
		"uuid_generate_v1":   {Fn: timeUUID},
		"uuid_generate_v1mc": {Fn: timeUUID},
		"uuid_generate_v3":   {Two: nameUUID(3)},
		"uuid_generate_v4":   {Fn: randomUUID},
		"uuid_generate_v5":   {Two: nameUUID(5)},
	}
	for name, text := range map[string]string{
		"uuid_nil":     "00000000-0000-0000-0000-000000000000",
		"uuid_ns_dns":  "6ba7b810-9dad-11d1-80b4-00c04fd430c8",
		"uuid_ns_url":  "6ba7b811-9dad-11d1-80b4-00c04fd430c8",
		"uuid_ns_oid":  "6ba7b812-9dad-11d1-80b4-00c04fd430c8",
		"uuid_ns_x500": "6ba7b814-9dad-11d1-80b4-00c04fd430c8",
	} {
		code[name] = core.Code{Fn: func(*core.Context, []types.Datum) (types.Datum, error) {
			return types.ParseText(types.UUID, types.NoTypmod, text)
		}}
	}
	return code
}
