package serverversion

import "fmt"

// Default is the major version that is simulated unless another is chosen.
const Default = 18

// Unrecorded is the version of a replay token or a baseline that names none. It was the default before they did.
const Unrecorded = 15

// DSQL is the major version that Aurora DSQL reports.
const DSQL = 16

// CheckDSQL returns an error if the DSQL mode can't have a version, where 0 is no choice. The error
// uses the caller's names of the two options.
func CheckDSQL(version int, versionOption, dsqlOption string) error {
	if version != 0 && version != DSQL {
		return fmt.Errorf("%s is %d, but %s has version %d", versionOption, version, dsqlOption, DSQL)
	}
	return nil
}
