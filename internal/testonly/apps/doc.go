// Package apps holds tests of the driver below other people's libraries: wrappers,
// query builders, ORMs. It is a module of its own, so that their dependencies don't
// become the driver's. Run its tests in this folder.
package apps
