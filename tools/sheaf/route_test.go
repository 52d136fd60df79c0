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
)

// TestRoute changes the routes of a gateway that is running.
func TestRoute(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	startPair(t, p)
	route := func(args ...string) clitest.Result {
		t.Helper()
		return sheaf(t, nil, append([]string{"route", "--control", p.Control}, args...)...)
	}
	saved := clitest.Edited(t, p.Clients)
	const heading = "subnet         peer\n"
	for _, test := range []struct {
		args   []string
		code   int
		stdout string
		stderr string // part of it
	}{
		{[]string{"list"}, 0, "subnet       peer\n10.2.0.0/24  broker\n", ""},
		{[]string{"add", "10.3.0.0/16", "broker"}, 0, "10.3.0.0/16 is routed to broker\n", "unless its reach list covers"},
		{[]string{"add", "10.3.0.0/16", "broker"}, 0, "10.3.0.0/16 is routed to broker\n", "unless its reach list covers"},
		{[]string{"add", "10.200.0.1", "broker", "--save", saved}, 0, "10.200.0.1/32 is routed to broker\n", "unless its reach list covers"},
		{[]string{"list"}, 0, heading + "10.2.0.0/24    broker\n10.3.0.0/16    broker\n10.200.0.1/32  broker\n", ""},
		{[]string{"del", "10.3.0.0/16", "clients"}, 2, "", "10.3.0.0/16 is routed to broker, not to clients"},
		{[]string{"del", "10.3.0.0/16"}, 0, "10.3.0.0/16 is no longer routed to broker\n", ""},
		{[]string{"del", "10.3.0.0/16"}, 2, "", `there is no route for 10.3.0.0/16; see "sheaf route list --control `},
		{[]string{"del", "10.2.0.0/24", "broker"}, 0, "10.2.0.0/24 is no longer routed to broker\n", ""},
		{[]string{"add", "10.4.0.0/16", "nobody"}, 2, "", `no peer "nobody"; the gateway has broker`},
		{[]string{"add", "10.4.0.1/16", "broker"}, 2, "", "did you mean 10.4.0.0/16?"},
		{[]string{"add", "10.4.0.0", "broker", "--save", filepath.Join(filepath.Dir(saved), "none")}, 2, "", "in use, but was not saved"},
		{[]string{"add", "ten", "broker"}, 2, "", `"ten" is not a subnet such as 10.2.0.0/24`},
		{[]string{"add", "10.4.0.0/16"}, 2, "", "1 argument given: expected SUBNET PEER"},
		{[]string{"del"}, 2, "", "0 arguments given: expected SUBNET [PEER]"},
		{[]string{"refused"}, 0, "no subnet without a peer is refused\n", ""},
		{[]string{"refused", "--json"}, 0, "[]\n", ""},
		{[]string{"release", "10.3.0.0/16"}, 2, "", "10.3.0.0/16 is not a refused subnet"},
		{[]string{"list", "x"}, 2, "", "x"},
		{[]string{"show"}, 2, "", `unknown command "show": expected list, add, remove, refused or release`},
		{nil, 2, "", "expected list, add, remove, refused or release"},
	} {
		got := route(test.args...)
		if got.Code != test.code || got.Stdout != test.stdout || !strings.Contains(got.Stderr, test.stderr) || (test.stderr == "") != (got.Stderr == "") {
			t.Errorf("route %q gives %+v, want the exit code %v, the output %q and the error %q", test.args, got, test.code, test.stdout, test.stderr)
		}
	}
	var routes []status.Route
	if err := json.Unmarshal([]byte(route("list", "--json").Stdout), &routes); err != nil || len(routes) != 2 || routes[1].Peer != "broker" {
		t.Errorf("route list gives %v, %v, want 2 routes, the second to broker", routes, err)
	}
	before, _ := os.ReadFile(saved)
	if got := route("add", "10.6.0.0/16", "broker", "--save", saved); got.Code != 0 {
		t.Errorf("route add --save gives %+v, want success", got)
	}
	if got := route("del", "10.6.0.0/16", "--save", saved); got.Code != 0 {
		t.Errorf("route del --save gives %+v, want success", got)
	}
	if after, _ := os.ReadFile(saved); string(after) != string(before) {
		t.Errorf("added and removed:\n%s", after)
	}
	b, err := os.ReadFile(saved)
	if err != nil || !strings.Contains(string(b), `"10.200.0.1/32"`) || !strings.Contains(string(b), "# the servers") {
		t.Errorf("reading the saved file gives %v, want it to keep 10.200.0.1/32 and its comment:\n%s", err, b)
	}
	if got := sheaf(t, nil, "__complete", "route", "--control", p.Control, "add", "10.0.0.0/8", ""); !strings.HasPrefix(got.Stdout, "broker\n") {
		t.Errorf("completion %+v", got)
	}
}

func TestRouteWithoutGateway(t *testing.T) {
	none := filepath.Join(t.TempDir(), "none.sock")
	for _, args := range [][]string{{"route", "list"}, {"route", "add", "10.0.0.0/8", "a"}, {"route", "del", "10.0.0.0/8"}, {"status"}, {"status", "--watch"}} {
		got := sheaf(t, nil, append(args, "--control", none)...)
		if got.Code != cli.ExitUnusable || got.Stdout != "" || !strings.Contains(got.Stderr, "no gateway is running at "+none) || !strings.Contains(got.Stderr, "--control PATH") {
			t.Errorf("%q gives %+v, want ExitUnusable and only an error that names the socket and --control", args, got)
		}
	}
}

// TestCompletion holds that the shells' completions are there to be found.
func TestCompletion(t *testing.T) {
	if got := sheaf(t, nil, "--help"); !strings.Contains(got.Stdout, "  completion ") {
		t.Errorf("--help gives %+v, want the command completion listed", got)
	}
	for shell, want := range map[string]string{"bash": "complete -o default", "zsh": "#compdef sheaf", "fish": "complete -c sheaf"} {
		got := sheaf(t, nil, "completion", shell)
		if got.Code != cli.ExitOK || !strings.Contains(got.Stdout, want) || got.Stderr != "" {
			t.Errorf("%s: exit code %d, stderr %q", shell, got.Code, got.Stderr)
		}
	}
}
