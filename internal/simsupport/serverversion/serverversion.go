package serverversion

import "fmt"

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
