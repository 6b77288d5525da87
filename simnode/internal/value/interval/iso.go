package interval

import (
	"cmp"
	"strconv"
	"strings"
)

// UnitNamed finds a unit by its name or one of its abbreviations, in small letters. ok is
// false if there is none.
func UnitNamed(s string) (u Unit, ok bool) {
	u, ok = units()[s[:min(len(s), tokenLength)]]
	return u, ok
}

// isoReader reads the form of ISO 8601: P1Y2M3DT4H5M6S or P0001-02-03T04:05:06.
type isoReader struct {
	rest string
	builder
}

func parseISO(s string) (builder, error) {
	if len(s) < 2 || s[0] != 'P' {
		return builder{}, errSyntax
	}
	r := &isoReader{rest: s[1:]}
	date, first := true, true
	for r.rest != "" {
		if r.rest[0] == 'T' {
			date, first, r.rest = false, true, r.rest[1:]
			continue
		}
		width := Run(strings.TrimPrefix(r.rest, "-"), IsDigit)
		n, f, err := r.number()
		if err != nil {
			return r.builder, err
		}
		next := byte(0)
		if r.rest != "" {
			next, r.rest = r.rest[0], r.rest[1:]
		}
		designated := isoUnit(date, next)
		if designated != NoUnit {
			if err := r.add(designated, n, f); err != nil {
				return r.builder, err
			}
			first = false
			continue
		}
		if !first {
			return r.builder, errSyntax
		}
		if date {
			err = r.date(n, f, next, width)
		} else {
			err = r.clock(n, f, next, width)
		}
		if err != nil || r.rest == "" || !date {
			return r.builder, err
		}
		date = false // what follows is the time
	}
	return r.builder, nil
}

func isoUnit(date bool, letter byte) Unit {
	if date {
		return map[byte]Unit{'Y': Years, 'M': Months, 'W': Weeks, 'D': Days}[letter]
	}
	return map[byte]Unit{'H': Hours, 'M': Minutes, 'S': Seconds}[letter]
}

// number reads a number: its whole part and its fraction.
func (r *isoReader) number() (whole int64, fraction float64, err error) {
	s := r.rest
	end := 0
	if strings.HasPrefix(s, "-") {
		end = 1
	}
	digits := Run(s[end:], IsDigit)
	end += digits
	if strings.HasPrefix(s[end:], ".") {
		more := Run(s[end+1:], IsDigit)
		digits += more
		end += 1 + more
	}
	if digits == 0 {
		return 0, 0, errSyntax
	}
	value, err := strconv.ParseFloat(s[:end], 64)
	if err != nil {
		return 0, 0, errSyntax
	}
	if value < -1e15 || value > 1e15 {
		return 0, 0, errTooBig
	}
	r.rest = s[end:]
	whole = int64(value)
	return whole, value - float64(whole), nil
}

// date reads yyyymmdd or yyyy-mm-dd, of which the first number has been read.
func (r *isoReader) date(n int64, f float64, next byte, width int) error {
	if next != 0 && next != 'T' && next != '-' {
		return errSyntax
	}
	if width == 8 && next != '-' {
		return cmp.Or(r.add(Years, n/10000, 0), r.add(Months, n/100%100, 0), r.add(Days, n%100, f))
	}
	if err := r.add(Years, n, f); err != nil || next != '-' {
		return err
	}
	for _, u := range []Unit{Months, Days} {
		n, f, err := r.number()
		if err != nil {
			return err
		}
		if err := r.add(u, n, f); err != nil || r.rest == "" {
			return err
		}
		next, r.rest = r.rest[0], r.rest[1:]
		if next == 'T' {
			return nil
		}
		if next != '-' {
			return errSyntax
		}
	}
	return errSyntax
}

// clock reads hhmmss or hh:mm:ss, of which the first number has been read.
func (r *isoReader) clock(n int64, f float64, next byte, width int) error {
	if next != 0 && next != ':' {
		return errSyntax
	}
	if width == 6 && next == 0 {
		return cmp.Or(r.add(Hours, n/10000, 0), r.add(Minutes, n/100%100, 0), r.add(Seconds, n%100, 0), r.fraction(f, 1))
	}
	if err := r.add(Hours, n, f); err != nil || next == 0 {
		return err
	}
	for _, u := range []Unit{Minutes, Seconds} {
		n, f, err := r.number()
		if err != nil {
			return err
		}
		if err := r.add(u, n, f); err != nil || r.rest == "" {
			return err
		}
		if next, r.rest = r.rest[0], r.rest[1:]; next != ':' {
			return errSyntax
		}
	}
	return errSyntax
}
