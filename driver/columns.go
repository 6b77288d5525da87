package driver

import (
	"database/sql/driver"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// scratch is the memory in which the values of a result's rows are made: one
// variable of each type that pgx scans into. It serves one result after the
// other, so that a result costs no allocation but its values'.
type scratch struct {
	columns []column

	boolValue    bool
	int16Value   int16
	int32Value   int32
	int64Value   int64
	float32Value float32
	float64Value float64
	bytes        []byte
	text         string
	uint32Value  pgtype.Uint32
	date         pgtype.Date
	timestamp    pgtype.Timestamp
	timestamptz  pgtype.Timestamptz
}

// column makes the database/sql values of one column.
type column struct {
	plan   pgtype.ScanPlan
	target any // target is the scratch's variable that the plan scans into.
	take   func(*scratch) (driver.Value, error)
}

// value makes a value of the column's bytes, which are nil for NULL.
func (c *column) value(s *scratch, src []byte) (driver.Value, error) {
	if src == nil {
		return nil, nil
	}
	if err := c.plan.Scan(src, c.target); err != nil {
		return nil, err
	}
	return c.take(s)
}

// plan chooses how the values of each column are made, with the results that
// pgx's stdlib gives, so that a program sees no difference when it changes
// drivers. What it returns is valid until it is called again.
func (s *scratch) plan(m *pgtype.Map, fields []pgconn.FieldDescription) []column {
	s.columns = s.columns[:0]
	for i := range fields {
		c := s.column(fields[i].DataTypeOID)
		c.plan = m.PlanScan(fields[i].DataTypeOID, fields[i].Format, c.target)
		s.columns = append(s.columns, c)
	}
	return s.columns
}

// column returns what a type's values are made of, without the plan.
func (s *scratch) column(oid uint32) column {
	switch oid {
	case pgtype.BoolOID:
		return column{target: &s.boolValue, take: func(s *scratch) (driver.Value, error) { return s.boolValue, nil }}
	case pgtype.Int2OID:
		return column{target: &s.int16Value, take: func(s *scratch) (driver.Value, error) { return int64(s.int16Value), nil }}
	case pgtype.Int4OID:
		return column{target: &s.int32Value, take: func(s *scratch) (driver.Value, error) { return int64(s.int32Value), nil }}
	case pgtype.Int8OID:
		return column{target: &s.int64Value, take: func(s *scratch) (driver.Value, error) { return s.int64Value, nil }}
	case pgtype.Float4OID:
		return column{target: &s.float32Value, take: func(s *scratch) (driver.Value, error) { return float64(s.float32Value), nil }}
	case pgtype.Float8OID:
		return column{target: &s.float64Value, take: func(s *scratch) (driver.Value, error) { return s.float64Value, nil }}
	case pgtype.ByteaOID, pgtype.JSONOID, pgtype.JSONBOID, pgtype.XMLOID:
		return column{target: &s.bytes, take: takeBytes}
	case pgtype.CIDOID, pgtype.OIDOID, pgtype.XIDOID:
		return column{target: &s.uint32Value, take: func(s *scratch) (driver.Value, error) { return s.uint32Value.Value() }}
	case pgtype.DateOID:
		return column{target: &s.date, take: func(s *scratch) (driver.Value, error) { return s.date.Value() }}
	case pgtype.TimestampOID:
		return column{target: &s.timestamp, take: func(s *scratch) (driver.Value, error) { return s.timestamp.Value() }}
	case pgtype.TimestamptzOID:
		return column{target: &s.timestamptz, take: func(s *scratch) (driver.Value, error) { return s.timestamptz.Value() }}
	default:
		return column{target: &s.text, take: takeText}
	}
}

// takeBytes and takeText forget what they return: it may be large, and the
// scratch lives long.
func takeBytes(s *scratch) (driver.Value, error) {
	v := s.bytes
	s.bytes = nil
	return v, nil
}

func takeText(s *scratch) (driver.Value, error) {
	v := s.text
	s.text = ""
	return v, nil
}
