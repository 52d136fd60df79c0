package report

import (
	"strings"
	"testing"

	"sheaf/engine/config/setkeys"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/status"
)

func TestAdviceCommands(t *testing.T) {
	const site, enable = "--site 'a b;' ", "split.enabled=true --reconnect"
	for _, c := range []struct {
		setting, where string
		role           settings.Role
		inSplit        bool
		want           string
	}{
		{"split", "both", settings.RoleSite, false, site + enable},
		{"split", "both", settings.RoleHub, false, enable + " on the hub, with --site NAME for this site alone"},
		{"split", "both", settings.RoleNone, false, "--local split.enabled=true on the peer; --local " + enable},
		{"window", "peer", settings.RoleSite, true, site + "split.window=10s"},
		{"window", "peer", settings.RoleSite, false, site + "split.window=10s " + enable},
		{"window", "peer", settings.RoleHub, true, "--local split.window=10s on the hub"},
		{"window", "here", settings.RoleHub, true, "--local split.window=10s"},
		{"window", "here", settings.RoleSite, false, "--local split.window=10s; " + site + enable},
		{"protocols", "both", settings.RoleSite, true, "protocols=mqtt@11883 --reconnect"},
		{"protocols", "both", settings.RoleHub, false, "protocols=mqtt@11883 on the hub"},
		{"protocols", "both", settings.RoleNone, true, "--local protocols=mqtt@11883 on the peer; --local protocols=mqtt@11883 --reconnect"},
		{"confirm_window", "peer", settings.RoleSite, true, site + "split.confirm_window=4s"},
		{"tls", "both", settings.RoleSite, false, ""},
	} {
		var lines []string
		for _, command := range adviceCommands(&status.Advice{Setting: c.setting, Value: "mqtt@11883", Where: c.where}, "a b;", c.role, c.inSplit) {
			lines = append(lines, strings.TrimSuffix(strings.TrimPrefix(command.Line, "sudo sheaf set ")+" on "+command.On, " on "))
			for word := range strings.FieldsSeq(command.Line) {
				if _, err := setkeys.ParseSet(word); err != nil && strings.Contains(word, "=") {
					t.Error(err)
				}
			}
		}
		if got := strings.Join(lines, "; "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
