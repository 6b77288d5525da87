package numbers

import (
	"math"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
)

// The functions of angles in degrees. Those of 30°, 45° and 60° are exact, since the parts
// are scaled by what the formulas give there.

func radians(v float64) float64 { return v * (math.Pi / 180) }

// sineUpTo90 takes degrees from 0 to 90.
func sineUpTo90(v float64) float64 {
	if v > 30 {
		return cosineUpTo60(90 - v)
	}
	return float64(sine(radians(v))/sine(radians(30))) / 2
}

func cosineUpTo60(v float64) float64 {
	if v > 60 {
		return sineUpTo90(90 - v)
	}
	part := float64((1 - cosine(radians(v))) / (1 - cosine(radians(60))))
	return 1 - part/2
}

// quadrant brings an angle to 0 to 90 degrees and gives the signs of its sine and cosine.
func quadrant(v float64) (angle, signOfSine, signOfCosine float64) {
	angle, signOfSine, signOfCosine = math.Mod(v, 360), 1, 1
	if angle < 0 {
		angle, signOfSine = -angle, -1
	}
	if angle > 180 {
		angle, signOfSine = 360-angle, -signOfSine
	}
	if angle > 90 {
		angle, signOfCosine = 180-angle, -1
	}
	return angle, signOfSine, signOfCosine
}

func sineOfDegrees(v float64) float64 {
	angle, sign, _ := quadrant(v)
	return sign * sineUpTo90(angle)
}

func cosineOfDegrees(v float64) float64 {
	angle, _, sign := quadrant(v)
	return sign * cosineUpTo60(angle)
}

// positive gives 0 for a negative zero.
func positive(v float64) float64 { return v + 0 }

func tangentOfDegrees(v float64) float64 {
	angle, s, c := quadrant(v)
	at45 := sineUpTo90(45) / cosineUpTo60(45)
	return positive(s * c * float64(float64(sineUpTo90(angle)/cosineUpTo60(angle))/at45))
}

func cotangentOfDegrees(v float64) float64 {
	angle, s, c := quadrant(v)
	at45 := cosineUpTo60(45) / sineUpTo90(45)
	return positive(s * c * float64(float64(cosineUpTo60(angle)/sineUpTo90(angle))/at45))
}

// arcSineUpTo1 takes values from 0 to 1.
func arcSineUpTo1(v float64) float64 {
	if v <= 0.5 {
		return float64(arcSine(v)/arcSine(0.5)) * 30
	}
	return 90 - float64(arcCosine(v)/arcCosine(0.5))*60
}

func arcCosineUpTo1(v float64) float64 {
	if v <= 0.5 {
		return 90 - float64(arcSine(v)/arcSine(0.5))*30
	}
	return float64(arcCosine(v)/arcCosine(0.5)) * 60
}

func sine(v float64) float64 {
	s, _ := sinCos(exact(v))
	return float(s)
}

func cosine(v float64) float64 {
	_, c := sinCos(exact(v))
	return float(c)
}

// arcSine and arcCosine take values from 0 to 1.
func arcSine(v float64) float64 { return float(angle(exact(v), leg(v))) }

func arcCosine(v float64) float64 { return float(angle(leg(v), exact(v))) }

// leg is √(1-v²).
func leg(v float64) *apd.Decimal {
	c := precise(digits)
	return c.sqrt(c.sub(number(1), c.mul(exact(v), exact(v))))
}

// degrees are the trigonometric functions in degrees.
func degrees() codes {
	unlimited := func(f func(float64) float64) core.Code {
		return one(func(v float64) (float64, error) {
			if math.IsInf(v, 0) {
				return 0, inputOutOfRange()
			}
			if math.IsNaN(v) {
				return v, nil
			}
			return f(v), nil
		})
	}
	inverse := func(positive, negative func(v float64) float64) core.Code {
		return one(func(v float64) (float64, error) {
			switch {
			case v < -1 || v > 1:
				return 0, inputOutOfRange()
			case math.IsNaN(v):
				return v, nil
			case v < 0:
				return negative(-v), nil
			}
			return positive(v), nil
		})
	}
	quarter := float(angle(number(1), number(1)))
	return codes{
		"dsind": unlimited(sineOfDegrees), "dcosd": unlimited(cosineOfDegrees),
		"dtand": unlimited(tangentOfDegrees), "dcotd": unlimited(cotangentOfDegrees),
		"dasind": inverse(arcSineUpTo1, func(v float64) float64 { return -arcSineUpTo1(v) }),
		"dacosd": inverse(arcCosineUpTo1, func(v float64) float64 { return 90 + arcSineUpTo1(v) }),
		"datand": one(func(v float64) (float64, error) {
			if math.IsNaN(v) || v == 0 {
				return v, nil
			}
			return float64(float(angle(exactOr(v), number(1)))/quarter) * 45, nil
		}),
		"datan2d": two(func(y, x float64) (float64, error) {
			v := math.Atan2(y, x)
			if !math.IsNaN(v) && v != 0 && y != 0 && !math.IsInf(x, 0) && !math.IsInf(y, 0) {
				v = float(angle(exact(y), exact(x)))
			}
			return float64(v/quarter) * 45, nil
		}),
	}
}
