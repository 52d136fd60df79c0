package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tunnel"
)

// emptyHub returns a pair whose hub has no peers, and a peer directory that does not exist yet.
func emptyHub(t *testing.T) (p *clitest.Pair, peers string) {
	p = clitest.NewPair(t, echo(t))
	top, rest, _ := strings.Cut(clitest.ReadText(t, p.Broker), "[[peer]]")
	_, tables, _ := strings.Cut(rest, "[terminate]")
	clitest.WriteText(t, p.Broker, top+"peers_dir = 'peers'\n[terminate]"+tables)
	return p, filepath.Join(filepath.Dir(p.Broker), "peers")
}

func listPeers(t *testing.T, config string, args ...string) (list status.PeerList) {
	t.Helper()
	got := sheaf(t, nil, append([]string{"peer", "list", "--json", "-c", config}, args...)...)
	if err := json.Unmarshal([]byte(got.Stdout), &list); err != nil {
		t.Fatalf("parsing the JSON of peer list: %v: %+v", err, got)
	}
	return list
}

func TestPeerCommandsOnRunningHub(t *testing.T) {
	p, peers := emptyHub(t)
	peer := func(code int, want string, args ...string) {
		t.Helper()
		expectOutput(t, code, want, append([]string{"peer", "-c", p.Broker}, args...)...)
	}
	started(t, p.Broker)
	peer(cli.ExitOK, `has no peers. Add one with "sheaf invite NAME -c `+p.Broker, "list")
	expectOutput(t, cli.ExitOK, "0 of 0 up", "status", "-c", p.Broker)
	peer(cli.ExitOK, "Added peer clients.\n", "add", "clients", "--fingerprint", p.Prints[0], "--allowed", "10.99.0.1")
	peer(cli.ExitOK, "Added peer clients.\n", "add", "clients", "--fingerprint", p.Prints[0], "--allowed", "10.99.0.1/32")
	other := tunnel.Fingerprint{1}.String()
	peer(cli.ExitUnusable, "with other settings", "add", "clients", "--fingerprint", other, "--allowed", "10.7.0.0/16")
	peer(cli.ExitUnusable, `already assigned to a peer, "clients"`, "add", "a-thief", "--fingerprint", other, "--allowed", "10.99.0.1")
	peer(cli.ExitOK, "Added", "add", "spare", "--fingerprint", other, "--allowed", "10.7.1.0/24, fd07::/64", "--map", "192.168.1.0/24=10.7.1.0/24", "--reach", "Local")
	if files, _ := os.ReadDir(peers); len(files) != 2 {
		t.Errorf("files: %v", files)
	}

	started(t, p.Clients)
	eventually(t, "the site", func() bool {
		list := listPeers(t, p.Broker, "--state", "Up")
		return list.Matched == 1 && list.Peers[0].Version != "" && !list.Peers[0].Heard.IsZero()
	})
	clitest.WantWords(t, sheaf(t, nil, "peer", "list", "--sort", "state", "-c", p.Broker).Stdout,
		"ratio spare down never - 10.7.1.0/24, fd07::/64 0 B 0 B - clients up", "2 peers: 1 up, 1 down")
	peer(cli.ExitOK, "1 down; 1 matching\n", "list", "10.7.1.9")
	peer(cli.ExitOK, "1 down; 1 shown\n", "list", "--top", "1")
	expectOutput(t, cli.ExitOK, "spare\n", "__complete", "peer", "remove", "-c", p.Broker, "s")

	peer(cli.ExitUnusable, `no file for a peer "typo"`, "remove", "typo", "clients")
	if list := listPeers(t, p.Broker); len(list.Peers) != 1 || list.Peers[0].Name != "spare" {
		t.Errorf("after the removal: %+v", list)
	}
	eventually(t, "the site's disconnection", func() bool { return listPeers(t, p.Clients).States["up"] == 0 })
}

func TestPeerCommandsWithoutGateway(t *testing.T) {
	p, peers := emptyHub(t)
	key := tunnel.Fingerprint{1}.String()
	for _, c := range []struct {
		code       int
		args, want string
	}{
		{cli.ExitOK, "add b --allowed 10.7.0.0/16 --fingerprint " + key, "No gateway answered"},
		{cli.ExitUnusable, "add a --allowed 10.8.0.0/16 --fingerprint " + key, `already used by "b"`},
		{cli.ExitUnusable, "add a --allowed 10.8.0.0/16 --fingerprint " + p.Prints[1], "this gateway's own"},
		{cli.ExitUnusable, "add ../a --allowed 10.8.0.0/16 --fingerprint " + p.Prints[0], "expected a letter or digit"},
		{cli.ExitUnusable, "add a --allowed 10.8.0.1/16 --fingerprint " + p.Prints[0], "did you mean 10.8.0.0/16"},
		{cli.ExitUnusable, "add a", "needs --fingerprint and --allowed"},
		{cli.ExitUnusable, "remove ../broker", "expected a letter or digit"},
		{cli.ExitUnusable, "list --sort age", "expected one of name"},
		{cli.ExitUnusable, "list", "no gateway is running"},
		{cli.ExitUnusable, "show", "expected list, add, remove, add-subnet"},
		{cli.ExitOK, "remove b", "Removed peer b. No gateway answered"},
	} {
		expectOutput(t, c.code, c.want, append([]string{"peer", "-c", p.Broker}, strings.Fields(c.args)...)...)
	}
	if files, err := os.ReadDir(peers); err != nil || len(files) > 0 {
		t.Errorf("files: %v, %v", files, err)
	}
	expectOutput(t, cli.ExitUnusable, "is a [[peer]] table", "peer", "remove", "broker", "-c", p.Clients)
	expectOutput(t, cli.ExitUnusable, "peers_dir is not set", "peer", "add", "a", "--allowed", "10.8.0.0/16", "--fingerprint", key, "-c", p.Clients)
}

func TestPeerAddNoticesAnotherGateway(t *testing.T) {
	p, peers := emptyHub(t)
	clitest.Must(t, os.Mkdir(peers, 0o755))
	started(t, clitest.Edited(t, p.Broker, "'peers'", "'"+t.TempDir()+"'"))
	expectOutput(t, cli.ExitUnusable, "does not use this peers_dir", "peer", "add", "a", "--allowed", "10.8.0.0/16", "--fingerprint", p.Prints[0], "-c", p.Broker)
}

func TestEveryCommandSeesPeerFiles(t *testing.T) {
	p, peers := emptyHub(t)
	expectOutput(t, cli.ExitOK, "Added", "peer", "add", "clients", "--fingerprint", p.Prints[0], "--allowed", "10.99.0.1", "-c", p.Broker)
	bad := filepath.Join(peers, "bad.toml")
	clitest.WriteText(t, bad, "alowed = []")
	expectOutput(t, cli.ExitOK, "can start, but has 1 error in peer or port files; in effect: 1 peer", "up", "--check", "-c", p.Broker)
	expectOutput(t, cli.ExitOK, "will not be applied: "+bad, "up", "--check", "-c", p.Broker)
	startPair(t, p)
	expectOutput(t, cli.ExitOK, "warning: not applied: "+bad, "status", "-c", p.Broker)
	clitest.WantWords(t, sheaf(t, nil, "doctor", "-c", p.Broker).Stdout, "FAIL peer files "+bad, "peer clients ")

	file := filepath.Join(peers, "clients.toml")
	prepender(t, file)("# Plant 7")
	before := clitest.ReadText(t, file)
	expectOutput(t, cli.ExitOK, "is routed", "route", "add", "10.7.0.0/24", "clients", "-c", p.Broker, "--save", p.Broker)
	clitest.WantWords(t, clitest.ReadText(t, file), "# Plant 7", `'10.99.0.1/32', "10.7.0.0/24"]`)
	expectOutput(t, cli.ExitOK, "no longer", "route", "del", "10.7.0.0/24", "-c", p.Broker, "--save", p.Broker)
	if after := clitest.ReadText(t, file); after != before {
		t.Errorf("%s\nbecame\n%s", before, after)
	}
}

func TestAmbiguousBudgetIsUsedWithAWarning(t *testing.T) {
	const hint = "write 1024 or 1.0240"
	p, peers := emptyHub(t)
	add := []string{"peer", "add", "-c", p.Broker}
	expectOutput(t, cli.ExitOK, hint, append(add, "spare", "--fingerprint", tunnel.Fingerprint{1}.String(), "--allowed", "10.7.0.1", "--budget", "1.024 GB")...)
	clitest.WantWords(t, clitest.ReadText(t, filepath.Join(peers, "spare.toml")), "1024 MB")

	expectOutput(t, cli.ExitOK, "Added", append(add, "clients", "--fingerprint", p.Prints[0], "--allowed", "10.99.0.1")...)
	file := filepath.Join(peers, "clients.toml")
	prepender(t, file)("budget = '1.024 GB'")
	warning := file + ": line 1: budget = "
	expectOutput(t, cli.ExitOK, warning, "up", "--check", "-c", p.Broker)
	_, _, log := started(t, p.Broker)
	eventually(t, "the warning in the log", func() bool { return strings.Contains(log.String(), warning) })
	expectOutput(t, cli.ExitOK, warning, "reload", "-c", p.Broker)
	clitest.WantWords(t, sheaf(t, nil, "doctor", "-c", p.Broker).Stdout, "warn peer files "+warning)
	if list := listPeers(t, p.Broker, "clients"); len(list.Peers) != 1 || list.Peers[0].Bill.Budget != 1024e6 {
		t.Errorf("the hub has %+v", list)
	}
	expectOutput(t, cli.ExitUnusable, hint, "set", "budget=1.024 GB", "-c", p.Broker)
}

func TestPeerAddWritesItsReach(t *testing.T) {
	p, peers := emptyHub(t)
	file := filepath.Join(peers, "clients.toml")
	add := []string{"peer", "add", "clients", "--fingerprint", p.Prints[0], "--allowed", "10.99.0.1", "-c", p.Broker}
	expectOutput(t, cli.ExitOK, "It may send to: local (the networks", add...)
	clitest.WantWords(t, clitest.ReadText(t, file), "reach = ['local']")

	// A script can repeat its command for a file without that key.
	clitest.WriteText(t, file, strings.Replace(clitest.ReadText(t, file), "reach = ['local']\n", "", 1))
	expectOutput(t, cli.ExitOK, "Added", add...)
}
