package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
)

func TestPing(t *testing.T) {
	p := newPair(t, freePort(t))
	try := func(code int, want string, args ...string) {
		t.Helper()
		got := sheaf(t, nil, append(args, "--control", p.control)...)
		if got.code != code || !regexp.MustCompile(want).MatchString(got.stdout+got.stderr) {
			t.Errorf("%q: want %d and %s, got %+v", args, code, want, got)
		}
	}
	try(exitUnusable, "no gateway is running", "ping", "broker")
	try(exitUnusable, "name of one peer", "ping")
	try(exitUnusable, "1 or more", "ping", "broker", "-c0")
	try(exitUnusable, "more than 0", "ping", "broker", "-i0")
	stop, _, _ := started(t, p.clients)
	try(exitFailing, `(?s)not connected.*bulk lane +0 of 1`, "ping", "broker", "-c1")
	try(exitUnusable, `no peer "a&b/c"`, "ping", "a&b/c")
	stop()
	p.run(t)
	try(exitOK, `(?s)^(broker: link \(\w+\) \S+ ms, messages lane \S+ ms, bulk lane \S+ ms\n){2}.*bulk lane +2 of 2`, "ping", "broker", "-c2", "-i1ms")
	try(exitOK, `^\{.*"link_ns":\d+.*"rtt_ns":\d+.*\}\n$`, "ping", "broker", "-c1", "--json")
	try(exitOK, `it runs sheaf \S+ with an MTU of 1500; its clock`, "status")
}

func TestPeersClock(t *testing.T) {
	for offset, want := range map[time.Duration]string{time.Second: "agrees", -time.Second: "agrees", time.Second + 1: "ahead", -time.Second - 1: "behind"} {
		var b strings.Builder
		if writeAbout(&b, &engine.About{ClockOffset: offset}); !strings.Contains(b.String(), want) {
			t.Errorf("%v: %s", offset, &b)
		}
	}
}

func TestLogInJSON(t *testing.T) {
	p := newPair(t, freePort(t))
	if got := sheaf(t, nil, "up", "--check", "-c", edited(t, p.clients, "control =", "log_format = \"xml\"\ncontrol =")); !strings.Contains(got.stderr, "expected text or json") {
		t.Errorf("%+v", got)
	}
	started(t, p.broker)
	_, _, log := started(t, edited(t, p.clients, "control =", "log_format = \"json\"\ncontrol ="))
	eventually(t, "a line", func() bool { return strings.Contains(log.String(), `"msg":"peer connected","peer":"broker"`) })
	for line := range strings.Lines(log.String()) {
		if !json.Valid([]byte(line)) {
			t.Error(line)
		}
	}
}
