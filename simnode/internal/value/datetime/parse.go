package datetime

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// Env is what the meaning of a text depends on.
type Env struct {
	Location *time.Location // of the session, never nil
	Now      time.Time      // for 'now' and 'today'; zero is the Unix epoch
	ClockUse *ClockUse      // is told of each reading of Now; may be nil
	Order    DateOrder
	Version  int // the major version of PostgreSQL; 0 means 15
}

// kind is the type that is read, as error messages name it.
type kind string

const (
	kindDate        kind = "date"
	kindTime        kind = "time"
	kindTimetz      kind = "time with time zone"
	kindTimestamp   kind = "timestamp"
	kindTimestamptz kind = "timestamp with time zone"
)

// given is a set of what a text has said. Nothing may be said twice.
type given uint16

const (
	givenYear given = 1 << iota
	givenMonth
	givenDay
	givenYearDay
	givenHour
	givenMinute
	givenSecond
	givenZone
	givenShift
	givenMeridiem
	givenEra
	givenWeekday

	givenDate = givenYear | givenMonth | givenDay
	givenTime = givenHour | givenMinute | givenSecond
)

// clockReading collects what the fields of a date or timestamp text say.
type clockReading struct {
	kind kind
	text string // for error messages
	env  Env
	loc  *time.Location // of the session

	given                   given
	year, month, day        int
	yearDay                 int
	hour, minute, second    int
	micros                  int
	afternoon               int  // 12 after PM
	bc, shortYear, monthToo bool // monthToo: the month was a name
	julian                  bool
	timeOnly                bool   // a date is no more than help to a zone
	label                   string // what the next number is
	special                 string // "epoch", or an infinity

	offset int            // seconds east of UTC, with givenZone
	zone   *time.Location // a zone's name, which replaces offset
	abbrev string         // and an abbreviation that zone explains
}

// read carries out what PostgreSQL's DecodeDateTime does.
func (r *clockReading) read() error {
	fields, ok := interval.Fields(r.text)
	if !ok {
		return r.invalid()
	}
	wanted := givenDate
	if r.kind == kindTime || r.kind == kindTimetz {
		dated := len(fields) > 1 && (fields[len(fields)-1].Kind == interval.FieldDate || fields[1].Kind == interval.FieldTime)
		wanted, r.timeOnly = givenTime, !dated
	}
	for i, f := range fields {
		said, err := r.field(f, fields[i+1:])
		if err != nil {
			return err
		}
		if r.given&said != 0 {
			return r.invalid()
		}
		r.given |= said
		r.timeOnly = wanted == givenTime
	}
	if r.special == "+infinity" && r.env.Version >= 16 {
		r.special = "infinity"
	}
	if r.special == "+infinity" || r.given&givenShift != 0 && (r.given&givenZone == 0 || r.zone != nil) {
		return r.invalid()
	}
	if r.special != "" {
		return nil
	}
	if err := r.checkDate(); err != nil {
		return err
	}
	if r.given&givenMeridiem != 0 {
		if r.hour > 12 {
			return r.fieldRange()
		}
		r.hour = r.hour%12 + r.afternoon
	}
	if r.given&wanted != wanted {
		return r.invalid()
	}
	return nil
}

// checkDate completes the year and checks the day against the calendar.
func (r *clockReading) checkDate() error {
	if r.given&givenYear != 0 && !r.julian {
		switch {
		case r.bc && r.year > 0:
			r.year = 1 - r.year
		case r.shortYear && !r.bc && r.year < 70:
			r.year += 2000
		case r.shortYear && !r.bc && r.year < 100:
			r.year += 1900
		case r.year <= 0:
			return r.fieldRange()
		}
	}
	if r.given&givenYearDay != 0 {
		day := time.Date(r.year, 1, r.yearDay, 0, 0, 0, 0, time.UTC)
		r.month, r.day = int(day.Month()), day.Day()
	}
	if r.given&givenMonth != 0 && (r.month < 1 || r.month > 12) || r.given&givenDay != 0 && (r.day < 1 || r.day > 31) {
		return r.fieldRange().WithHint("Perhaps you need a different \"datestyle\" setting.")
	}
	if r.given&givenDate == givenDate && r.day > time.Date(r.year, time.Month(r.month)+1, 0, 0, 0, 0, 0, time.UTC).Day() {
		return r.fieldRange()
	}
	return nil
}

// ParseTimestamptz reads what timestamptz_in does.
func ParseTimestamptz(s string, env Env) (any, error) {
	r := &clockReading{kind: kindTimestamptz, text: s, env: env, loc: env.Location}
	t, err := r.timestamp(r.instant)
	if err != nil {
		return nil, err
	}
	return t.UTC(), nil
}

// ParseTimestamp reads what timestamp_in does: a zone is read and dropped.
func ParseTimestamp(s string, env Env) (any, error) {
	r := &clockReading{kind: kindTimestamp, text: s, env: env, loc: env.Location}
	t, err := r.timestamp(func(naive time.Time) time.Time { return naive })
	if err != nil {
		return nil, err
	}
	return Timestamp(Micros(t)), nil
}

// timestamp reads the text. instant gives the time that a clock's face stands for.
func (r *clockReading) timestamp(instant func(naive time.Time) time.Time) (time.Time, error) {
	if err := r.read(); err != nil {
		return time.Time{}, err
	}
	switch r.special {
	case "infinity":
		return Infinity(), nil
	case "-infinity":
		return NegInfinity(), nil
	case "epoch":
		return time.Unix(0, 0), nil
	}
	if !yearFits(r.year) {
		return time.Time{}, r.outOfRange()
	}
	// time.Date carries 24:00:00 and a second of 60 over.
	t := instant(time.Date(r.year, time.Month(r.month), r.day, r.hour, r.minute, r.second, r.micros*1000, time.UTC))
	if !TimestampFits(t) {
		return time.Time{}, r.outOfRange()
	}
	return t, nil
}

// instant is when a clock of the text's zone shows naive.
func (r *clockReading) instant(naive time.Time) time.Time {
	switch {
	case r.given&givenZone == 0:
		return resolveLocal(naive, r.loc)
	case r.abbrev != "":
		return naive.Add(-time.Duration(abbreviated(naive, r.abbrev, r.zone)) * time.Second)
	case r.zone != nil:
		return resolveLocal(naive, r.zone)
	default:
		return naive.Add(-time.Duration(r.offset) * time.Second)
	}
}

// yearFits keeps the arithmetic of package time far from its own limits.
func yearFits(year int) bool { return year > -5000 && year < 6000000 }

// ParseDate reads what date_in does; a time of day is read and dropped.
func ParseDate(s string, env Env) (any, error) {
	r := &clockReading{kind: kindDate, text: s, env: env, loc: env.Location}
	if err := r.read(); err != nil {
		return nil, err
	}
	switch r.special {
	case "infinity":
		return DateOf(Infinity(), time.UTC), nil
	case "-infinity":
		return DateOf(NegInfinity(), time.UTC), nil
	case "epoch":
		return DateOf(time.Unix(0, 0), time.UTC), nil
	}
	if !yearFits(r.year) {
		return nil, r.outOfRange()
	}
	days := (time.Date(r.year, time.Month(r.month), r.day, 0, 0, 0, 0, time.UTC).Unix() - epochSeconds) / secondsPerDay
	if !DateFits(days) {
		return nil, r.outOfRange()
	}
	return Date(days), nil
}

func (r *clockReading) invalid() error {
	return sqlerr.New("22007", "invalid input syntax for type %s: \"%s\"", r.kind, r.text)
}

func (r *clockReading) outOfRange() error {
	what := "timestamp"
	if r.kind == kindDate {
		what = "date"
	}
	return sqlerr.New("22008", "%s out of range: \"%s\"", what, r.text)
}

func (r *clockReading) fieldRange() *sqlerr.Error {
	return sqlerr.New("22008", "date/time field value out of range: \"%s\"", r.text)
}
