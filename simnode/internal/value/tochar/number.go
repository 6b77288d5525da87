package tochar

import (
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// numberNames are the patterns of numbers. One that begins with another stands before it.
var numberNames = sync.OnceValue(func() []string {
	return withSmall(", . 0 9 B C D EEEE FM G L MI PL PR RN SG SP S TH V")
})

// signPlace is where S puts the sign.
type signPlace uint8

const (
	noSign signPlace = iota
	signBefore
	signAfter
)

// Number is a template for numbers.
type Number struct {
	items []item
	// Whole and Fraction are how many digits the template has before the point and after
	// it; Shift is how many follow V.
	Whole, Fraction, Shift int
	// Scientific is EEEE, Roman is RN.
	Scientific, Roman bool

	fill, point, shift, plus, minus, brackets, blank bool
	sign                                             signPlace
	signAt                                           int // how many digits stand before S
	zeroStart                                        int // the first place that 0 fills, from 1; 0 for none
	zeroEnd                                          int
}

func malformed(message string) error { return sqlerr.New("42601", "%s", message) }

// ParseNumber reads a template: 42601 if its patterns don't go together.
func ParseNumber(template string) (*Number, error) {
	f := &Number{items: divide(template, numberNames(), false)}
	for _, it := range f.items {
		if it.kind != isField {
			continue
		}
		if f.Scientific && it.field != "EEEE" {
			return nil, malformed(`"EEEE" must be the last pattern used`)
		}
		if err := f.add(it.field); err != nil {
			return nil, err
		}
	}
	return f, nil
}

func (f *Number) add(field string) error {
	switch field {
	case "9", "0":
		if f.brackets {
			return malformed(`"` + field + `" must be ahead of "PR"`)
		}
		f.digit(field == "0")
	case "B":
		f.blank = f.blank || f.Whole == 0 && f.Fraction == 0 && f.zeroStart == 0
	case "D", ".":
		if f.point {
			return malformed("multiple decimal points")
		}
		if f.shift {
			return malformed(`cannot use "V" and decimal point together`)
		}
		f.point = true
	case "V":
		if f.point {
			return malformed(`cannot use "V" and decimal point together`)
		}
		f.shift = true
	case "FM":
		f.fill = true
	case "RN":
		f.Roman = true
	case "EEEE":
		return f.scientific()
	case "S", "MI", "PL", "SG", "PR":
		return f.signed(field)
	}
	return nil
}

func (f *Number) digit(zero bool) {
	switch {
	case zero && f.zeroStart == 0 && !f.point:
		f.zeroStart = f.Whole + 1
		f.Whole++
	case f.point:
		f.Fraction++
	case f.shift && !zero:
		f.Shift++
	default:
		f.Whole++
	}
	if zero {
		f.zeroEnd = f.Whole + f.Fraction
	}
}

func (f *Number) scientific() error {
	if f.Scientific {
		return malformed(`cannot use "EEEE" twice`)
	}
	if f.blank || f.fill || f.sign != noSign || f.brackets || f.minus || f.plus || f.Roman || f.shift {
		return sqlerr.New("42601", `"EEEE" is incompatible with other formats`).
			WithDetail(`"EEEE" may only be used together with digit and decimal point patterns.`)
	}
	f.Scientific = true
	return nil
}

func (f *Number) signed(field string) error {
	switch {
	case field == "PR":
		if f.sign != noSign || f.plus || f.minus {
			return malformed(`cannot use "PR" and "S"/"PL"/"MI"/"SG" together`)
		}
		f.brackets = true
	case field != "S":
		if f.sign != noSign {
			return malformed(`cannot use "S" and "` + field + `" together`)
		}
		f.minus = f.minus || field != "PL"
		f.plus = f.plus || field != "MI"
	case f.sign != noSign:
		return malformed(`cannot use "S" twice`)
	case f.plus || f.minus || f.brackets:
		return malformed(`cannot use "S" and "PL"/"MI"/"SG"/"PR" together`)
	case f.point:
		f.sign = signAfter
	default:
		f.sign, f.signAt = signBefore, f.Whole
	}
	return nil
}
