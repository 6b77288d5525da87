// Package dsql is the wing that makes a cluster stand in for Aurora DSQL, and the root of that wing.
//
// It owns Service, which joins the other packages and is the only thing that a session knows of
// them: dialect has the rules on statements and the limits, system has the schema sys with its jobs
// and roles, and login has certificates and tokens. The engine never imports this wing.
//
// Open service.go first.
package dsql
