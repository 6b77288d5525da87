// Package dialect has the SQL that Aurora DSQL refuses, and its limits.
package dialect
