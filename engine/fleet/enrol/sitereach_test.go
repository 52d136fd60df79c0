package enrol

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
)

func TestJoinWritesTheInvitedSubnetsAsReach(t *testing.T) {
	for subnets, want := range map[string]string{"10.5.0.0/16": `["10.5.0.0/16"]`, "": "[]"} {
		h := newHub(t)
		s := &testSite{h, h.listen(h.server.Handle)}
		s.Token = s.invite(terms("pump", 1, subnets, ""))
		s.join()

		cfg, err := config.Load(s.Config)
		must(t, err)
		if got := cfg.Peers[0].Reach; got == nil || fmt.Sprintf("%q", got) != want {
			t.Errorf("invited with %q: reach is %#v, want %s", subnets, got, want)
		}
	}
}

func TestReachFollowsTheSubnets(t *testing.T) {
	const a, b = "10.1.0.0/24", "10.3.0.0/24"
	short := strings.NewReplacer("A", `"`+a+`"`, "B", `"`+b+`"`)
	for name, c := range map[string]struct{ line, recorded, granted, want string }{
		"a further LAN":       {"reach = [A]", a, a + " " + b, "reach = [A, B]"},
		"the first LANs":      {"'reach' = [] # [none]", "", a + " " + b, "'reach' = [A, B] # [none]"},
		"the last LAN":        {"reach = [A]", a, "", "reach = []"},
		"a new prefix":        {"reach = [A]", a, b, "reach = [B]"},
		"the operator's":      {"reach = ['gateway', A]", a, b, "reach = ['gateway', B]"},
		"listed already":      {"reach = [A, B]", a, a + " " + b, "reach = [A, B]"},
		"narrowed":            {"reach = ['10.1.0.5:502']", a, a + " " + b, "reach = ['10.1.0.5:502']"},
		"closed":              {"reach = []", a, a + " " + b, "reach = []"},
		"local":               {"reach = ['local']", "", a, "reach = ['local']"},
		"a file without that": {"", a, a + " " + b, ""},
	} {
		render := func(line string) (text string) {
			for _, group := range []string{"hubs", "hubs"} {
				text += "[[peer]]\ngroup = '" + group + "'\n" + short.Replace(line) + "\n"
			}
			return text + "[[peer]]\n" + short.Replace(c.line) + "\n"
		}
		site := &siteConfig{text: render(c.line), cfg: new(config.Config)}
		must(t, toml.Unmarshal([]byte(site.text), site.cfg))
		site.facts.Note = &configedit.JoinNote{LANs: prefixes(c.recorded)}

		e := siteEdit{text: site.text}
		e.followSubnets(site, prefixes(c.granted))
		if want := render(c.want); e.err != nil || e.text != want || (len(e.changes) > 0) != (c.want != c.line) {
			t.Errorf("%s: got the error %v, the changes %q and\n%s\nwant\n%s", name, e.err, e.changes, e.text, want)
		}
	}
}
