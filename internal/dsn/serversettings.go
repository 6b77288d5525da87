package dsn

import "strings"

// ServerSettings returns the values that a login's startup parameters give to settings of the server, also
// by options. The names are in lower case. As on the server, a parameter of its own wins over options.
func ServerSettings(parameters map[string]string) map[string]string {
	settings := map[string]string{}
	for _, word := range optionWords(parameters["options"]) {
		word = strings.TrimPrefix(strings.TrimPrefix(word, "--"), "-c")
		if name, value, isSetting := strings.Cut(word, "="); isSetting {
			settings[strings.ToLower(strings.ReplaceAll(name, "-", "_"))] = value
		}
	}
	for name, value := range parameters {
		if name != "options" {
			settings[strings.ToLower(name)] = value
		}
	}
	return settings
}
