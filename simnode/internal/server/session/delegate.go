package session

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/server/setting"
)

// Delegate makes set_config return what call returns, instead of changing a setting. That is how
// the functions of package adminsql, which are written in SQL, reach the cluster.
func (s *Session) Delegate(call func(ctx context.Context, name, value string) (string, error)) {
	s.env.SetSetting = func(name, value string, _ bool) (string, error) { return call(s.env.Ctx, name, value) }
}

// Superuser reports whether the present role is one, or stands in for one on a managed service.
func (s *Session) Superuser() bool {
	value, _ := s.currentSetting(setting.KeySuperuser)
	return value == "on" || s.policy.isAdmin(s.settings.Cached.User)
}
