package setkeys

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config"
)

// newHubWithSubnet returns a hub whose [enrol] table and sites have a reach, and that routes 10.2.0.0/24.
func newHubWithSubnet(t *testing.T, reach string) testHub {
	h := newTestHub(t, "reach = "+reach+"\n")
	edit := strings.NewReplacer("allowed =", "reach = "+reach+"\nallowed =", `routes = "10.99.0.1"`, `routes = ["10.99.0.1", "10.2.0.0/24"]`)
	for _, path := range []string{h.path, filepath.Join(filepath.Dir(h.path), "peers", "file.toml")} {
		text, err := os.ReadFile(path)
		h.must(err, os.WriteFile(path, []byte(edit.Replace(string(text))), 0o600))
	}
	return h
}

func (h testHub) changeWithSites(words string) {
	h.t.Helper()
	var changes []Change
	for word := range strings.FieldsSeq(words) {
		c, err := ParseSet(word)
		h.must(err)
		changes = append(changes, c)
	}
	f := h.open(fleet)
	f.IncludeSites([]config.Peer{*h.open(inFile).peer, *h.open(inTable).peer})
	h.must(f.Change(changes))
	h.must(f.Save())
}

func TestReachOfInitIsWithdrawn(t *testing.T) {
	for _, c := range []struct{ reach, words, wantReach, wantRoutes string }{
		{`["10.2.0.0/24"]`, "reach-=10.2.0.0/24", "[]/default", "/fleet"},
		{`["10.2.0.0/24"]`, "reach+=10.2.0.0/24 reach-=10.2.0.0/24", "[]/default", "/fleet"},
		{`["10.2.0.0/24"]`, "reach-=10.2.0.0/24 reach+=10.20.0.0/24", "10.20.0.0/24/fleet", ",10.20.0.0/24/fleet"},
		{`["10.2.0.0/24", "10.2.0.7:1883"]`, "reach-=10.2.0.0/24", "10.2.0.7:1883/default", ",10.2.0.7/32/fleet"},
		{`["10.2.0.0/24", "local"]`, "reach-=10.2.0.0/24", "local/default", ",10.2.0.0/24/default"},
		{`["10.2.0.0/24", "10.99.0.1:1883"]`, "reach-=10.99.0.1:1883", "10.2.0.0/24/default", ",10.2.0.0/24/default"},
	} {
		h := newHubWithSubnet(t, c.reach)
		h.changeWithSites(c.words)
		for _, scope := range []Scope{fleet, inFile, inTable} {
			h.want(scope, "reach="+c.wantReach, "routes=10.99.0.1/32"+c.wantRoutes)
		}
	}
}

func TestReachIsWithdrawnFromOneSite(t *testing.T) {
	for site, other := range map[Scope]Scope{inFile: inTable, inTable: inFile} {
		h := newHubWithSubnet(t, `["10.2.0.0/24"]`)
		h.must(h.change(site, "reach-=10.2.0.0/24"))
		h.want(site, "reach=[]/default")
		h.want(other, "reach=10.2.0.0/24/default")
		h.want(fleet, "reach=10.2.0.0/24/default")
	}
}

func TestOneCommandChangesAPeerFileTwice(t *testing.T) {
	h := newHubWithSubnet(t, `["10.2.0.0/24"]`)
	h.must(h.change(inFile, "adopt+=a.test:1883"))
	h.changeWithSites("adopt+=b.test:1883 reach-=10.2.0.0/24")
	h.want(inFile, "reach=[]/default", "adopt=a.test:1883,b.test:1883/site")
}
