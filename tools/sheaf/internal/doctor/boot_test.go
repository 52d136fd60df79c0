package doctor

import (
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/config"
)

// setUnits gives the host an enabled service for a configuration, which wants the given units.
func (p *fakeHost) setUnits(t *testing.T, path, wants string) {
	p.set(t, "/run/systemd/system", "")
	p.outputs["systemctl show -P UnitFileState sheaf"] = "enabled"
	p.outputs["systemctl show -P Wants sheaf"] = wants
	for _, unit := range []string{"sheaf", "sheaf-refuse.service"} {
		p.outputs["systemctl show -P LoadState "+unit] = "loaded"
		p.outputs["systemctl show -P ExecStart "+unit] = "sheaf up -c " + path
	}
}

func TestBoot(t *testing.T) {
	const path, unit = "/srv/sheaf.toml", "sheaf-refuse.service"
	for name, c := range map[string]struct{ wants, property, value, fallback, want string }{
		"set up by join":     {wants: "network-online.target " + unit, want: "is set to"},
		"set up by hand":     {want: "systemctl enable sheaf"},
		"enabled by itself":  {property: "UnitFileState " + unit, value: "enabled", want: "is set to"},
		"disabled gateway":   {property: "UnitFileState sheaf", value: "disabled"},
		"another gateway":    {property: "ExecStart sheaf", value: "sheaf up -c /other.toml"},
		"no routes":          {fallback: "route"},
		"stale file":         {property: "ExecStart " + unit, value: "sheaf up -c /other.toml", want: "systemctl edit"},
		"the service's file": {wants: unit, property: "ExecStart " + unit, value: "sheaf up --refuse --service", want: "is set to"},
		"masked":             {wants: unit, property: "LoadState " + unit, value: "masked", want: "unmask"},
		"missing":            {wants: unit, property: "LoadState " + unit, value: "not-found", want: "install"},
		"failed":             {wants: unit, property: "ActiveState " + unit, value: "failed", want: "has failed"},
	} {
		h := newFakeHost(t)
		h.setUnits(t, path, c.wants)
		h.outputs["systemctl show -P "+c.property] = c.value

		var out strings.Builder
		d := &doctor{host: h.host, out: &out, path: path, cfg: &engine.Config{TUN: &config.TUN{Fallback: c.fallback}}}
		d.checkBoot(t.Context())
		if got := out.String(); !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
