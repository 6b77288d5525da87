package relay

import (
	"bytes"
	"encoding/hex"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// argumentsOf gives what reads the parameters of a Bind, or nil if it has none or is too long.
func argumentsOf(m *message, statement prepared) func() []hook.Value {
	var bind pgproto3.Bind
	if m.more > 0 || bind.Decode(bytes.Clone(m.body())) != nil || len(bind.Parameters) == 0 {
		return nil
	}
	return func() []hook.Value {
		var oids []uint32
		if statement.types != nil {
			oids = *statement.types.Load()
		}
		values, formats := make([]hook.Value, len(bind.Parameters)), bind.ParameterFormatCodes
		for i, raw := range bind.Parameters {
			switch {
			case raw == nil:
				values[i].Null = true
			case formatAt(formats, i) == pgproto3.TextFormat:
				values[i].Text = string(raw)
			case i < len(oids):
				values[i].Text = binaryAsText(oids[i], raw)
			default:
				values[i].Text = binaryAsText(0, raw)
			}
		}
		return values
	}
}

// binaryAsText decodes a value of a built-in type, and gives any other in hexadecimal.
func binaryAsText(oid uint32, raw []byte) string {
	if _, known := types.Lookup(oid); known {
		var text []byte
		value, err := types.DecodeBinaryIn(oid, raw, types.Env{Location: time.UTC})
		if err == nil {
			text, err = setting.Style{Location: time.UTC, FloatDigits: 1}.AppendText(nil, oid, value)
		}
		if err == nil {
			return string(text)
		}
	}
	return `\x` + hex.EncodeToString(raw)
}
