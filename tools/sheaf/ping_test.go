package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"sheaf/internal/testbed/porttest"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestPing(t *testing.T) {
	p := clitest.NewPair(t, porttest.Free(t))
	try := func(code int, want string, args ...string) {
		t.Helper()
		got := sheaf(t, nil, append(args, "--control", p.Control)...)
		if got.Code != code || !regexp.MustCompile(want).MatchString(got.Stdout+got.Stderr) {
			t.Errorf("%q: want %d and %s, got %+v", args, code, want, got)
		}
	}
	try(cli.ExitUnusable, "no gateway is running", "ping", "broker")
	try(cli.ExitUnusable, "name of one peer", "ping")
	try(cli.ExitUnusable, "1 or more", "ping", "broker", "-c0")
	try(cli.ExitUnusable, "more than 0", "ping", "broker", "-i0")
	stop, _, _ := started(t, p.Clients)
	try(cli.ExitFailing, `(?s)not connected \(run "sheaf doctor -c \S+" .*bulk lane +0 of 1`, "ping", "broker", "-c1", "--config", p.Clients)
	try(cli.ExitUnusable, `no peer "a&b/c"`, "ping", "a&b/c")
	stop()
	startPair(t, p)
	try(cli.ExitOK, `(?s)^(broker: link \(\w+\) \S+ ms, messages lane \S+ ms, bulk lane \S+ ms\n){2}.*bulk lane +2 of 2`, "ping", "broker", "-c2", "-i1ms")
	try(cli.ExitOK, `^\{.*"link_ns":\d+.*"rtt_ns":\d+.*\}\n$`, "ping", "broker", "-c1", "--json")
	try(cli.ExitOK, `the peer runs sheaf \S+ with an MTU of 1500; its clock`, "status", "-v")
}

func TestLogInJSON(t *testing.T) {
	p := clitest.NewPair(t, porttest.Free(t))
	if got := sheaf(t, nil, "up", "--check", "-c", clitest.Edited(t, p.Clients, "control =", "log_format = \"xml\"\ncontrol =")); !strings.Contains(got.Stderr, "expected text or json") {
		t.Errorf("up --check gives %+v, want an error that expects text or json", got)
	}
	started(t, p.Broker)
	_, _, log := started(t, clitest.Edited(t, p.Clients, "control =", "log_format = \"json\"\ncontrol ="))
	eventually(t, "a line", func() bool { return strings.Contains(log.String(), `"msg":"peer connected","peer":"broker"`) })
	for line := range strings.Lines(log.String()) {
		if !json.Valid([]byte(line)) {
			t.Errorf("the log's line %q is not JSON", line)
		}
	}
}
