package hostsetup

import "testing"

func TestStopCommandFitsWhatRunsTheGateway(t *testing.T) {
	const config, kill = "/srv/a.toml", "sudo kill 2"
	packaged := func(state, file string) map[string]string {
		return map[string]string{
			"/run/systemd/system":                 "",
			"systemctl show -P LoadState sheaf":   "loaded",
			"systemctl show -P ExecStart sheaf":   "{ argv[]=/usr/bin/sheaf up -c " + file + " ; }",
			"systemctl show -P ActiveState sheaf": state,
		}
	}
	inUnit := func(unit, mainPID string) map[string]string {
		return map[string]string{
			"/proc/2/cgroup":                    "0::/system.slice/" + unit + ".service\n",
			"systemctl show -P MainPID " + unit: mainPID,
		}
	}
	openWrt := func(running, file string) map[string]string {
		return map[string]string{
			"/etc/openwrt_release":              "",
			"/etc/init.d/sheaf running":         running,
			"uci -q get sheaf.main.config_file": file,
		}
	}
	suspended := map[string]string{"/proc/2/status": "Name:\tsheaf\nState:\tT (stopped)\n"}

	for name, c := range map[string]struct {
		contents map[string]string
		pid      int
		want     string
	}{
		"a process":                 {nil, 2, kill},
		"a container's process":     {nil, 1, ""},
		"an unknown process":        {nil, 0, ""},
		"a suspended process":       {suspended, 2, kill + " && sudo kill -CONT 2"},
		"the service":               {packaged("active", config), 0, "sudo systemctl stop sheaf"},
		"a stopped service":         {packaged("inactive", config), 2, kill},
		"another gateway's service": {packaged("active", "/srv/b.toml"), 2, kill},
		"the user's own unit":       {inUnit("tunnel@a", "2"), 2, "sudo systemctl stop tunnel@a"},
		"a child of cron":           {inUnit("cron", "3"), 2, kill},
		"procd":                     {openWrt("", config), 2, "/etc/init.d/sheaf stop"},
		"stopped in procd":          {openWrt("fails", config), 2, "kill 2"},
		"another gateway in procd":  {openWrt("", ""), 2, "kill 2"},
	} {
		if got := newFakeHost(t, c.contents).StopCommand(t.Context(), config, c.pid); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestStopCommandOnVenusOS(t *testing.T) {
	for state, want := range map[string]string{"up (pid 2)": "svc -d /service/sheaf", "down": "sudo kill 2"} {
		h := newFakeHost(t, map[string]string{
			"/service/sheaf":        "",
			"svstat /service/sheaf": "/service/sheaf: " + state + " 5 seconds",
		})
		if got := h.StopCommand(t.Context(), h.File("/data/sheaf/sheaf.toml"), 2); got != want {
			t.Errorf("%s: got %q, want %q", state, got, want)
		}
	}
}
