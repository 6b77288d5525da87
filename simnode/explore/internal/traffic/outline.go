package traffic

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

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
