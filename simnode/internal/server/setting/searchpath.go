package setting

import "github.com/anywriter/anywriter/simnode/internal/schema/catalog"

// userSchema stands in a search path for the schema that is named as the user.
const userSchema = "$user"

// searchPath reads a value that checkSearchPath has let through.
func searchPath(value, user string) catalog.Path {
	names, _ := catalog.SplitList(value)
	for i, name := range names {
		if name == userSchema {
			names[i] = user
		}
	}
	return catalog.NewPath(names...)
}

// checkSearchPath takes every list of names: schemas need not exist.
func checkSearchPath(name, value string) (string, error) {
	if _, ok := catalog.SplitList(value); !ok {
		return "", invalidValue(name, value).WithDetail("List syntax is invalid.")
	}
	return value, nil
}
