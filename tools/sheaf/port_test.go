package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

// TestPort changes the ports of a gateway that is running, as an ordinary user may.
func TestPort(t *testing.T) {
	config := clitest.GuestsConfig(t)
	dir := filepath.Dir(config)
	_, stdout, _ := started(t, config)
	if !strings.Contains(stdout.String(), "1 VM port in 10.1.0.0/24") {
		t.Errorf("up says %q", stdout)
	}
	port := func(args ...string) clitest.Result {
		t.Helper()
		return sheaf(t, nil, append([]string{"port", "--control", filepath.Join(dir, "c")}, args...)...)
	}
	m2, m3, m4 := "vhost-user:"+filepath.Join(dir, "s/m2"), "vhost-user:"+filepath.Join(dir, "s/m3"), "vhost-user:"+filepath.Join(dir, "s/m4")
	ports := filepath.Join(dir, "ports")
	for _, test := range []struct {
		args   []string
		code   int
		stdout string // how it begins
		stderr string // part of it
	}{
		{[]string{"add", "m2", m2, "--mac", "52:54:00:00:00:02", "--address", "10.1.0.12"}, 0, "added port m2 at " + m2 + "\n", ""},
		{[]string{"add", "m2", m2, "--mac", "52:54:00:00:00:02", "--address", "10.1.0.12", "--save", config}, 0, "added port m2 at " + m2 + "\n", ""},
		{[]string{"add", "m3", m3, "--save", ports}, 0, "added port m3 at " + m3 + "\n", ""},
		{[]string{"add", "m4", m4, "--dial", "--save", filepath.Join(dir, "none", "x")}, 2, "", "in use, but was not saved"},
		{[]string{"add", "m4", m4, "--dial"}, 0, "added port m4", "needs write permission"},
		{[]string{"add", "m4"}, 0, "-", "needs write permission"},
		{[]string{"add", "m2", m4}, 2, "", `port "m2" already exists`},
		{[]string{"add", "m5", "bridge:x"}, 2, "", "where KIND is one of vhost-user, stream"},
		{[]string{"add", "m5", "vhost-user:"}, 2, "", "the path of the socket is missing"},
		{[]string{"add", "m5", m4, "--address", "10.1.0.12/24"}, 2, "", `--address "10.1.0.12/24": expected an address`},
		{[]string{"add", "m5", m4, "x"}, 2, "", "3 arguments given: expected NAME [KIND[:PATH]]"},
		{[]string{"del"}, 2, "", "0 arguments given: expected NAME"},
		{[]string{"del", "m9"}, 2, "", `port "m9" does not exist`},
		{[]string{"del", "m4"}, 0, "removed port m4\n", ""},
		{[]string{"show"}, 2, "", `unknown command "show": expected list, add or remove`},
		{nil, 2, "", "expected list, add or remove"},
		{[]string{"list"}, 0, "  port  state    MAC                addresses  socket", ""},
	} {
		got := port(test.args...)
		if got.Code != test.code || !strings.HasPrefix(got.Stdout, test.stdout) || !strings.Contains(got.Stderr, test.stderr) || (test.stderr == "") != (got.Stderr == "") {
			t.Errorf("port %q gives %+v, want the exit code %v, the output %q and the error %q", test.args, got, test.code, test.stdout, test.stderr)
		}
	}
	var list []status.Port
	if err := json.Unmarshal([]byte(port("list", "--json").Stdout), &list); err != nil || len(list) != 3 || list[1].MAC != "52:54:00:00:00:02" {
		t.Errorf("port list gives %+v, %v, want 3 ports, the second with 52:54:00:00:00:02", list, err)
	}
	if got := clitest.ReadText(t, filepath.Join(ports, "m3.toml")); got != "at = '"+m3+"'\n" {
		t.Errorf("saved %q", got)
	}
	if got := port("del", "m3", "--save", ports); got.Code != 0 {
		t.Errorf("port del --save gives %+v, want success", got)
	}
	if left, _ := os.ReadDir(ports); len(left) != 0 {
		t.Errorf("left %v", left)
	}
	status := sheaf(t, nil, "status", "-v", "--control", filepath.Join(dir, "c")).Stdout
	if !strings.Contains(status, "m2     waiting  -    10.1.0.12  52:54:00:00:00:02") {
		t.Errorf("no port in\n%s", status)
	}
}

// up --check looks at guests' ports as well.
func TestCheckPorts(t *testing.T) {
	config := clitest.GuestsConfig(t)
	dir := filepath.Dir(config)
	check := func(code int, want string) {
		t.Helper()
		if got := sheaf(t, nil, "up", "--check", "-c", config); got.Code != code || !strings.Contains(got.Stdout+got.Stderr, want) {
			t.Errorf("%+v, want %q", got, want)
		}
	}
	check(0, "is valid: 1 peer, 1 guest\n")
	clitest.WriteText(t, filepath.Join(dir, "ports", "m2.toml"), "at = \"vhost-user:none/m2\"\n")
	// one of the directory keeps no gateway from starting
	check(0, `port "m2": the socket directory `+filepath.Join(dir, "ports", "none")+" does not exist; create it")
	clitest.WriteText(t, filepath.Join(dir, "ports", "m2.toml"), "at = \"vhost-user:../s/m2\"\n")
	check(0, "is valid: 1 peer, 2 guests\n")
	clitest.WriteText(t, filepath.Join(dir, "ports", "m2.toml"), "at = \"vhost-user:../s/"+strings.Repeat("m", 108)+"\"\n")
	check(0, "a socket path is limited to 107")
	check(0, "can start, but has 1 error in peer or port files")
	clitest.WriteText(t, config, strings.Replace(clitest.ReadText(t, config), "s/m1", "none/m1", 1))
	check(2, `line 11: [[vm.port]] "m1": at: the socket directory `)
}
