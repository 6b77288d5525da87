package traffic

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Features is what a response consists of, apart from what may vary by itself: its status, its JSON fields,
// and its words. Comparing them tells a failure from a success whatever the error's text is.
type Features map[feature]bool

// feature is a word at a place, or with the word "" the place itself. A place is a path in JSON.
type feature struct{ place, word string }

// isMark reports whether a feature is more than a word of a message: a status, a location, a field or a flag.
func (f feature) isMark() bool {
	return f.place == "status" || f.place == "location" || f.word == "" || f.word == "true" || f.word == "false"
}

// someNumber is the word for each number but 0.
const someNumber = "#"

// FeaturesOf returns the features of a result of Response.String.
func FeaturesOf(response string) Features {
	line, body, _ := strings.Cut(response, "\n")
	status, location, _ := strings.Cut(strings.TrimPrefix(line, "HTTP "), " ")
	f := Features{{"status", status}: true}
	f.addWords("location", location)
	var document any
	if json.Unmarshal([]byte(body), &document) != nil {
		document = body
	}
	f.addValue("", document)
	return f
}

func (f Features) addValue(place string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			if mayVary(name) {
				name = "*"
			}
			f[feature{place + "." + name, ""}] = true
			f.addValue(place+"."+name, member)
		}
	case []any:
		for _, member := range value {
			f.addValue(place, member)
		}
	case string:
		f.addWords(place, value)
	case bool:
		f[feature{place, strconv.FormatBool(value)}] = true
	case float64:
		if value != 0 {
			f[feature{place, someNumber}] = true
		}
	}
}

var (
	featureWord = regexp.MustCompile(`[\pL\d_]+`)
	// noValue matches how languages print a missing value.
	noValue = regexp.MustCompile(`^(null|nil|None|undefined|NaN)$`)
)

func (f Features) addWords(place, text string) {
	for _, word := range featureWord.FindAllString(text, -1) {
		if !mayVary(word) && !noValue.MatchString(word) {
			f[feature{place, word}] = true
		}
	}
}

// mayVary reports whether a word may be a number, a time or a token.
func mayVary(word string) bool {
	return len(word) >= minTokenLength && word != strings.ToLower(word) || strings.ContainsAny(word, "0123456789")
}

func (f Features) some(matches func(feature) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(f)), matches)
}

// Without returns the features that others lacks.
func (f Features) Without(others Features) Features {
	rest := maps.Clone(f)
	maps.DeleteFunc(rest, func(one feature, _ bool) bool { return others[one] })
	return rest
}

// Beyond returns the features that a success lacks. Numbers are left out, because one that differs is
// more likely data.
func (f Features) Beyond(success Features) Features {
	gained := f.Without(success)
	maps.DeleteFunc(gained, func(one feature, _ bool) bool { return one.word == someNumber })
	return gained
}

// confirms reports whether a response still says what a success says, so that its new words may only be a remark,
// as in "already subscribed". It has no other status, location, field or flag. And it keeps a true flag of
// the success, or all its words. Or only a flag differs beside words that stay, as in "paid" and "firstOrder".
func (f Features) confirms(success Features) bool {
	gained := f.Beyond(success)
	isNoFlag := func(one feature) bool { return one.word != "true" && one.word != "false" }
	keepsWord := success.some(func(one feature) bool {
		return f[one] && strings.HasPrefix(one.place, ".") && one.word != "" && one.word != "false" && one.word != someNumber
	})
	if keepsWord && !gained.some(isNoFlag) && !success.Beyond(f).some(isNoFlag) {
		return true
	}
	if gained.some(func(one feature) bool {
		isFirstWord := !success.some(func(usual feature) bool { return usual.place == one.place && usual.word != "" })
		return isFirstWord || one.isMark()
	}) {
		return false
	}
	keepsFlag := success.some(func(one feature) bool { return one.word == "true" && strings.Count(one.place, ".") == 1 && f[one] })
	// A page may be that of the success, with an error message added.
	addsSentence := len(gained) > 1 && gained.some(func(one feature) bool { return one.place == "" })
	return keepsFlag || len(success.Without(f)) == 0 && !addsSentence
}

// FailureForm is how a request's response differs from its success when its statements fail.
type FailureForm struct{ success, gained, lost Features }

// NewFailureForm compares two responses to the same failure with a success. It reports false if they don't
// tell the client of the failure, because they only lack data or confirm the success. leavesWork says that the
// failure has left a write or a query out.
func NewFailureForm(success, failure, again Features, leavesWork bool) (_ FailureForm, ok bool) {
	gained := failure.Beyond(success)
	form := FailureForm{success: success, gained: gained.Without(gained.Without(again)), lost: success.Without(failure)}
	// A struct that was never filled has all fields of the success, each with its zero value.
	isEmptyStruct := !form.gained.some(func(f feature) bool { return f.word != "false" }) &&
		!form.lost.some(func(f feature) bool { return f.word == "" }) && len(form.lost) > len(form.gained)
	// If a request has nothing left to do, one other value may be its answer, as in {"allowed": true}.
	isAnswer := !leavesWork && len(form.gained) == 1
	return form, len(form.gained) > 0 && !isEmptyStruct && !isAnswer && !failure.confirms(success)
}

// Matches reports whether a response lacks most of what only the success had, and has something that only
// the failure had, or another message in its place.
func (form FailureForm) Matches(response Features) bool {
	if response.confirms(form.success) {
		return false
	}
	sharesGain := len(form.gained.Without(response)) < len(form.gained)
	if len(form.lost) == 0 {
		return sharesGain
	}
	return 2*len(form.lost.Without(response)) > len(form.lost) && (sharesGain || form.hasOtherMessage(response))
}

// hasOtherMessage reports whether a response has a new word in a JSON field in which the failure had several.
func (form FailureForm) hasOtherMessage(response Features) bool {
	words := map[string]int{}
	for f := range form.gained {
		if strings.HasPrefix(f.place, ".") && f.word != "" {
			words[f.place]++
		}
	}
	return response.Beyond(form.success).some(func(f feature) bool { return words[f.place] > 1 })
}

// outlineWords is how many words of a message an outline has.
const outlineWords = 3

// Outline returns the form of a failure, which is a result of Response.String, in a few words. It has the
// status, the path of the location, and the outer JSON fields with their flags and single words. Routes that
// fail in the same way have the same outline, so it has the start of a message only if nothing but words
// tells the failure from the success.
func Outline(failure string, success Features) string {
	line, body, _ := strings.Cut(failure, "\n")
	line, _, _ = strings.Cut(line, "?")
	gained := FeaturesOf(failure).Beyond(success)
	isMarked := gained.some(feature.isMark)
	message := func(place, text string) string {
		words := slices.DeleteFunc(featureWord.FindAllString(text, -1), func(word string) bool { return isMarked || !gained[feature{place, word}] })
		return strings.Join(words[:min(len(words), outlineWords)], " ") + "…"
	}
	var object map[string]any
	if json.Unmarshal([]byte(body), &object) != nil {
		return line + " " + message("", body)
	}
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(object)) {
		shown := "…"
		switch value := object[name].(type) {
		case bool:
			shown = fmt.Sprint(value)
		case string:
			if shown = value; featureWord.FindString(value) != value || mayVary(value) {
				shown = message("."+name, value)
			}
		}
		fields = append(fields, name+": "+shown)
	}
	return line + " {" + strings.Join(fields, ", ") + "}"
}
