package experiment

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
)

func isNeverTaken(string) bool { return false }

func TestAFreshValueKeepsItsForm(t *testing.T) {
	for value, want := range map[string]string{
		"ref-1": "ref-2", "ref-9": "ref-8", "INV-0099/a": "INV-0100/a", "41": "42", "0": "1", "-5": "-6", "10.50": "10.51",
		"12345678901234567890": "12345678901234567891", "first": "firsu", "XYZ": "XYA", "ключ": "ключ1",
		"ann@shop24.test": "ano@shop24.test", "2030-01-31": "2030-02-01", "2030-01-31T10:00:00Z": "2030-02-01T10:00:00Z",
	} {
		assert.Equal(t, want, freshValue(value, isNeverTaken), value)
	}
	for value, form := range map[string]string{
		"0b9e7c1a-5d2f-4c3b-9a8e-7f6d5c4b3a21":     `^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-9[0-9a-f]{3}-[0-9a-f]{12}$`,
		"pay:00000000-0000-7000-B000-00000000000A": `^pay:[0-9A-F]{8}-[0-9A-F]{4}-7[0-9A-F]{3}-B[0-9A-F]{3}-[0-9A-F]{12}$`,
		"01ARZ3NDEKTSV4RRFFQ69G5FAV":               `^0[0-9A-HJKMNP-TV-Z]{25}$`,
		"9e107d9d372bb6826bd81d3542a419d6":         `^[0-9a-f]{32}$`,
		"pay_3Kx9mQ2vL8nR4tY7":                     `^pay_[0-9A-Za-z]{16}$`,
	} {
		fresh := freshValue(value, isNeverTaken)
		assert.Regexp(t, form, fresh, value)
		assert.NotContains(t, fresh, value[len(value)-8:len(value)-2], "a report hides the recorded value, and shows the fresh one")
		assert.Equal(t, fresh, freshValue(value, isNeverTaken), "a replay sends it again")
	}
}

func TestAFreshValueReachesNoStranger(t *testing.T) {
	for value, want := range map[string]string{
		"ann@acme.com": "ano@example.com", "Ann@Mail.Acme.CO.UK": "Ano@example.com", "ann@bücher.de": "ano@example.com",
		"ann@example.com.br": "ano@example.com", "ann@myexample.org": "ano@example.com", "ann@corp.local": "ano@example.com",
		"ann@[192.0.2.1]": "ano@example.com", "Ann <ann@acme.com>": "Ann <ano@example.com>",
		"ann1@acme.com,bob@acme.org": "ann2@example.com,bob@example.com", "mailto:ann@acme.com?x=1": "mailto:ano@example.com?x=1",
		"https://shop1.com/hook": "https://example.com/hook", "https://acme.com": "https://example.com",
		"+44 7911 123456": "+12025550101", "+14155552671": "+12025550101",
		// These reach no one new.
		"ann@example.org": "ano@example.org", "ann@mail.EXAMPLE.net": "ano@mail.EXAMPLE.net", "ann@localhost": "ano@localhost",
		"left@1.3.0": "lefu@1.3.0", "https://acme.com/hooks/1": "https://acme.com/hooks/2", "http://shop1.test": "http://shop2.test", "+5": "+6",
	} {
		assert.Equal(t, want, freshValue(value, isNeverTaken), value)
	}
	assert.Equal(t, "anp@example.com", freshValue("ann@acme.com", func(value string) bool { return value == "ano@example.com" }))
}

func TestAFreshValueIsNotTaken(t *testing.T) {
	upTo := func(limit int) func(string) bool {
		return func(value string) bool {
			n, _ := strconv.Atoi(value)
			return n <= limit
		}
	}
	assert.Equal(t, "8", freshValue("3", upTo(7)))
	assert.Equal(t, "501", freshValue("3", upTo(500)))
	assert.Empty(t, freshValue("3", upTo(maxVariants)))
}

func FuzzFreshValue(f *testing.F) {
	for _, seed := range []string{"@", "a@@b", "2030-01-31", "aB1-aB1-aB1-aB1-", "\xff9"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if fresh := freshValue(value, isNeverTaken); value != "" {
			assert.NotEqual(t, value, fresh)
		}
	})
}
