// Package transport groups what opens, keeps and cuts the connections to one node: pool
// keeps them, retire decides whether one is closed, socket counts their bytes, logins decides
// whether one may be opened now, dials applies that and other limits, and hook calls the
// application's part of a login. None of them knows statements or other nodes. Open pool first.
package transport
