package main

import (
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestPeerListShowsBills(t *testing.T) {
	p, _ := emptyHub(t)
	peer := func(code int, want string, args ...string) {
		t.Helper()
		expectOutput(t, code, want, append([]string{"peer", "-c", p.Broker}, args...)...)
	}
	add := func(name string, flags ...string) {
		t.Helper()
		peer(cli.ExitOK, "Added", append([]string{"add", name, "--fingerprint", p.Prints[0], "--allowed", "10.99.0.1"}, flags...)...)
	}
	stopHub, _, _ := started(t, p.Broker)
	peer(cli.ExitUnusable, "is not a budget like", "add", "a", "--budget", "5")
	add("007", "--budget", "1 kB", "--price", "2 €/MB")
	stopSite, _, _ := started(t, p.Clients)
	eventually(t, "the site", func() bool { return listPeers(t, p.Broker).States["up"] == 1 })
	peer(cli.ExitOK, "1 peer with a forecast over budget; see --over-budget", "list")
	peer(cli.ExitOK, "1.0 kB  over budget", "list", "--over-budget")
	peer(cli.ExitOK, "\n\"'007\",up,", "list", "--csv")
	peer(cli.ExitUnusable, "either --json or --csv", "list", "--csv", "--json")
	expectOutput(t, cli.ExitOK, "warning: 007: the month's forecast of", "status", "-c", p.Broker)
	expectOutput(t, cli.ExitOK, "of the budget of 1.0 kB; counted since ", "status", "007", "--verbose", "-c", p.Broker)
	if csv := sheaf(t, nil, "peer", "list", "--csv", "-c", p.Broker).Stdout; !strings.HasPrefix(csv, "\ufeffpeer,state,") || !strings.HasSuffix(csv, ",€\n") {
		t.Errorf("the CSV is %q, want a byte order mark, the heading, and € at its end", csv)
	}

	// The bill outlasts the site's removal and the hub's restart, and follows the key to a new name.
	stopSite()
	peer(cli.ExitOK, "Removed", "remove", "007")
	stopHub()
	started(t, p.Broker)
	peer(cli.ExitOK, "has no peers", "list")
	clitest.WantWords(t, sheaf(t, nil, "peer", "list", "--sort", "cost", "-c", p.Broker).Stdout, "007 removed", "1 peer: 1 removed")
	add("pump")
	if list := listPeers(t, p.Broker, "--bill"); len(list.Peers) != 1 || list.Peers[0].Bill.Link < 1000 || list.Peers[0].Heard.IsZero() {
		t.Errorf("the list is %+v, want one peer that has been heard, with a bill of at least 1000 bytes", list)
	}
}
