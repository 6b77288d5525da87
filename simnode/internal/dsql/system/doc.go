// Package system has what Aurora DSQL adds to PostgreSQL: the schema sys, jobs and roles.
package system
