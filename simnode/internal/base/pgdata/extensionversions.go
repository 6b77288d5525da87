package pgdata

// laterExtensionVersions has the default version of an extension in each version of PostgreSQL that has changed it.
// The extension's objects stay those of 15.
var laterExtensionVersions = map[string]map[Version]string{
	"amcheck":            {V17: "1.4", V18: "1.5"},
	"btree_gist":         {V18: "1.8"},
	"citext":             {V18: "1.8"},
	"fuzzystrmatch":      {V16: "1.2"},
	"ltree":              {V17: "1.3"},
	"old_snapshot":       {V17: ""},
	"pageinspect":        {V16: "1.12", V18: "1.13"},
	"pg_buffercache":     {V16: "1.4", V17: "1.5", V18: "1.6"},
	"pg_freespacemap":    {V18: "1.3"},
	"pg_stat_statements": {V17: "1.11", V18: "1.12"},
	"pg_walinspect":      {V16: "1.1"},
	"pgcrypto":           {V18: "1.4"},
}

// DefaultVersion returns the extension's default version in a version of PostgreSQL, or "" if that lacks the extension.
func (x *Extension) DefaultVersion(v Version) string {
	for ; v > V15; v-- {
		if version, ok := laterExtensionVersions[x.Name][v]; ok {
			return version
		}
	}
	return x.Version
}
