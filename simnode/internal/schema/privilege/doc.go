// Package privilege decides what a role may do, by the owners and ACLs in the descriptors. See the
// PostgreSQL manual, 5.7.
//
// Only predefined roles and those that CREATE ROLE has made are limited: those that the cluster
// was started with are superusers. GRANT and REVOKE are in package define.
//
// Open user.go first. need.go has what a statement asks for when it runs.
package privilege
