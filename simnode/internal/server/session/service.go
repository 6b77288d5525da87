package session

import "github.com/anywriter/anywriter/simnode/internal/server/setting"

// Service has the places at which the sessions of a managed service differ from PostgreSQL's. The
// service's SQL is the Engine's. Its methods are safe for concurrent use.
type Service interface {
	// Settings adapts the settings of a node, and returns them.
	Settings(setting.Catalogue) setting.Catalogue
	// CheckSetting refuses a change of a setting. local is true for SET LOCAL in a transaction block.
	CheckSetting(name string, local bool) error
}
