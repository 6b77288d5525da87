package types

import (
	"fmt"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/ranges"
)

// FormatText gives the text form of a value as PostgreSQL's output function does,
// with times in the zone of loc (nil is UTC). NULL and a value that does not fit
// its OID give "".
func FormatText(oid OID, d Datum, loc *time.Location) string {
	if s, ok := d.(string); ok && oid != CharOID {
		return s
	}
	b, err := AppendText(nil, oid, d, loc)
	if err != nil {
		return ""
	}
	return string(b)
}

// AppendText appends the text form of a value that is not NULL. The error says
// which OID and Go type did not fit; it is a defect of the caller, never a user's.
func AppendText(buf []byte, oid OID, d Datum, loc *time.Location) ([]byte, error) {
	return AppendStyled(buf, oid, d, loc, TimeStyle{})
}

// FormatTextIn is FormatText in a session's environment.
func FormatTextIn(oid OID, d Datum, env Env) string {
	b, err := AppendStyled(nil, oid, d, env.location(), env.Times)
	if err != nil {
		return ""
	}
	return string(b)
}

// AppendStyled is AppendText with a session's styles of dates and intervals.
func AppendStyled(buf []byte, oid OID, d Datum, loc *time.Location, style TimeStyle) ([]byte, error) {
	if style.Dates != datetime.ISODates || style.Intervals != interval.Postgres {
		if out, ok := datetime.AppendOtherStyle(buf, d, loc, style); ok {
			return out, nil
		}
		d = styledRanges(d, style)
	}
	switch v := d.(type) {
	case string:
		if oid == CharOID {
			return appendChar(buf, v), nil
		}
		return append(buf, v...), nil
	case int16, int32, int64, uint32:
		return appendInt(buf, d), nil
	case float64:
		return appendFloat(buf, v), nil
	case *apd.Decimal:
		return appendNumeric(buf, v), nil
	case bool:
		if v {
			return append(buf, 't'), nil
		}
		return append(buf, 'f'), nil
	case []byte:
		return appendBytea(buf, v), nil
	case time.Time:
		if loc == nil {
			loc = time.UTC
		}
		return datetime.AppendTimestamp(buf, v.In(loc), true), nil
	case Timestamp:
		return datetime.AppendTimestamp(buf, v.Wall(), false), nil
	case Date:
		return datetime.AppendDate(buf, v), nil
	case [16]byte:
		return appendUUID(buf, v), nil
	case Regclass:
		return append(buf, v.Name...), nil
	case Void:
		return buf, nil
	case float32:
		return appendFloat4(buf, v), nil
	case *Array:
		return appendArray(buf, oid, v, loc, style)
	case *Record:
		return appendRecord(buf, v, loc, style)
	case Enum:
		return append(buf, v.Label...), nil
	case Value:
		if loc == nil {
			loc = time.UTC
		}
		return v.AppendText(buf, loc), nil
	}
	return buf, fmt.Errorf("types: no text form of %T as %s", d, FormatType(oid, NoTypmod))
}

// styledRanges gives a range or multirange that writes its bounds in a style, any other value as it is.
func styledRanges(d Datum, style TimeStyle) Datum {
	switch v := d.(type) {
	case *ranges.Range:
		out, kind := *v, *v.Kind
		kind.Text = func(bound any, loc *time.Location) string {
			return FormatTextIn(TypeOf(bound), bound, Env{Location: loc, Times: style})
		}
		out.Kind = &kind
		return &out
	case *ranges.Multi:
		out := &ranges.Multi{Kind: v.Kind}
		for _, r := range v.Ranges {
			out.Ranges = append(out.Ranges, styledRanges(r, style).(*ranges.Range))
		}
		return out
	}
	return d
}
