package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/internal/testbed/certtest"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// A stoppedHub is the directory of a hub that is not running.
type stoppedHub struct {
	t   *testing.T
	dir string
}

const identityUpstream = "[[upstream]]\nserver = ['10.99.0.1:1883']\nto = '127.0.0.1:8883'\n"

func newStoppedHub(t *testing.T, upstream string) stoppedHub {
	h := stoppedHub{t, t.TempDir()}
	clitest.NewKey(t, filepath.Join(h.dir, "key"))
	clitest.WriteText(t, filepath.Join(h.dir, "sheaf.toml"), `key = "key"
listen = "127.0.0.1:4747"
control = "off"
peers_dir = "peers"
[tun]
address = ["10.99.0.1/16"]
[enrol]
directory = "invitations"
endpoint = "127.0.0.1:4747"
pool = ["10.99.0.0/16"]
routes = ["10.99.0.1/32"]
`+upstream)
	return h
}

func (h stoppedHub) sheaf(line string, succeeds bool, wants ...string) {
	h.t.Helper()
	var out strings.Builder
	code := cli.Execute(newRoot(), append(strings.Fields(line), "-c", filepath.Join(h.dir, "sheaf.toml")), strings.NewReader(""), &out, &out)
	if (code == 0) != succeeds {
		h.t.Fatalf("%s: exit code %d\n%s", line, code, &out)
	}
	clitest.WantWords(h.t, out.String(), wants...)
}

// device returns the flags for a new certificate, and its ID.
func (h stoppedHub) device(name string) (flags, id string) {
	pair := certtest.NewCA(h.t, "devices").Issue(h.t, certtest.Leaf{Name: name})
	certificate, key := certtest.Write(h.t, h.dir, name, pair)
	return " --certificate " + certificate + " --key " + key, fmt.Sprintf("%.6x", sha256.Sum256(pair.Leaf.Raw))
}

func (h stoppedHub) wantEmptyStore() {
	h.t.Helper()
	if files, err := os.ReadDir(filepath.Join(h.dir, "peers.identities")); err != nil || len(files) > 0 {
		h.t.Errorf("the store holds %v; %v", files, err)
	}
}

func TestInviteWithIdentities(t *testing.T) {
	h := newStoppedHub(t, identityUpstream)
	pump, pumpID := h.device("pump,1")
	valve, valveID := h.device("valve")
	newStoppedHub(t, "").sheaf("invite plant"+pump, false, "no broker")
	h.sheaf("invite plant --certificate a.crt", false, "one --key for each")
	h.sheaf("invite plant --uses 2"+pump, false, "sheaf identity add")
	h.sheaf("invite plant"+pump+" --certificate missing.crt --key missing.key", false, "missing.crt")
	h.sheaf("invite --list", true, "no invitations")

	h.sheaf("invite plant"+pump+valve+pump, true, "2 identities")
	h.sheaf("identity list", true, pumpID, valveID, "invited")
	h.sheaf("identity remove plant "+valveID, true, "one identity")
	h.sheaf("invite --revoke plant", true)
	h.wantEmptyStore()
}

func TestIdentityCommands(t *testing.T) {
	h := newStoppedHub(t, identityUpstream)
	pump, pumpID := h.device("pump")
	valve, valveID := h.device("valve")
	meter, meterID := h.device("meter")
	h.sheaf("identity add plant"+pump, false, "no peer")
	h.sheaf("peer add plant --allowed 10.99.0.2/32 --fingerprint "+clitest.NewKey(t, filepath.Join(h.dir, "site")), true)
	h.sheaf("identity renew plant"+pump, false, "has no identity")
	h.sheaf("identity add plant"+pump, true, pumpID, "one identity")
	h.sheaf("identity renew plant"+valve, true, valveID)
	h.sheaf("identity add plant"+meter+valve, true, "2 identities")
	h.sheaf("identity renew plant"+pump, false, "name one")
	h.sheaf("identity remove plant "+meterID+" "+pumpID, false, "has no identity")
	h.sheaf("identity renew plant "+strings.ToUpper(valveID[:2]+":"+valveID[2:])+pump, true)
	h.sheaf("identity list plant --json", true, pumpID, meterID, `"joined":true`)
	h.sheaf("identity remove plant --all", true, "no identity")
	h.wantEmptyStore()

	h.sheaf("identity add plant"+pump, true)
	h.sheaf("invite --replace plant"+valve, true)
	h.sheaf("peer remove plant", true)
	h.wantEmptyStore()
}

func TestUsersOfAnIdentity(t *testing.T) {
	const gatewayOnly, both = "used by the gateway's host.", "used by the gateway's host, 10.1.0.20, 10.1.0.32/28."
	h := newStoppedHub(t, identityUpstream)
	pump, _ := h.device("pump")
	valve, valveID := h.device("valve")
	h.sheaf("invite depot --device 10.1.0.20", false, "expected --certificate")
	h.sheaf("invite depot --device 10.1.0.20/24"+pump, false, "host bits")
	h.sheaf("invite depot --device 10.1.0.20 --device 10.1.0.32/28"+pump, true, both)

	h.sheaf("peer add plant --allowed 10.99.0.2/32 --fingerprint "+clitest.NewKey(t, filepath.Join(h.dir, "site")), true)
	h.sheaf("identity allow plant 10.1.0.20", false, "has no identity")
	h.sheaf("identity add plant"+pump, true, gatewayOnly, "sheaf identity allow plant ADDRESS")
	h.sheaf("identity allow plant", false, "addresses or --only")
	h.sheaf("identity allow plant pump", false, `"pump"`)
	h.sheaf("identity allow plant 10.1.0.32/28", true)
	h.sheaf("identity allow plant 10.1.0.20", true, both)
	h.sheaf("identity renew plant"+valve, true)
	h.sheaf("identity list plant", true, valveID+": allowed for the gateway's host, 10.1.0.20, 10.1.0.32/28")
	h.sheaf("invite --replace plant"+pump, true, both)
	h.sheaf("identity allow plant --only", true, gatewayOnly)
}
