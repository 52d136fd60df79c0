package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/internal/testbed/porttest"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/cmd"
)

// Secrets are planted where they belong, and where they do not.
func TestBugreport(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	p := clitest.NewPair(t, server.Addr().String())
	dir := filepath.Dir(p.Clients)
	key, err := os.ReadFile(filepath.Join(dir, "clients.key"))
	if err != nil {
		t.Fatal(err)
	}
	body, secret := strings.Split(string(key), "\n")[1], strings.Repeat("5ec2e7", 16)
	keyLog := "CLIENT_RANDOM " + strings.Repeat("ab", 32) + " " + secret + "\n"
	log := string(key) + keyLog + "PLANTED-in-the-token-file\nsheaf: http_token_file = \"PLANTED-yesterday\": no such file\n"
	log = "PLANTED too long ago\nthe oldest line\n" + log + strings.Repeat("a line\n", cmd.BugreportLogLines-1-strings.Count(log, "\n"))
	for name, text := range map[string]string{
		"token": "PLANTED-in-the-token-file\n", "secrets": keyLog + "PLANTED in a bad line\n", "journalctl": "#!/bin/sh\nprintf %s '" + log + "'\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH"))
	t.Setenv("PASSWORD", "PLANTED")
	p.Clients = clitest.Edited(t, p.Clients, "control =", fmt.Sprintf("# PLANTED\nhttp = %q\nhttp_token_file = \"token\"\ncontrol =", porttest.Free(t)),
		"[[forward]]", "[[tls]]\nserver = [\"10.3.0.10:8883\"]\nkeylog = \"secrets\"\n[[forward]]")
	startPair(t, p)
	var client net.Conn
	eventually(t, "a connection", func() bool { client, err = net.Dial("tcp", p.Local); return err == nil })
	defer client.Close()
	_, _ = io.WriteString(client, "\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01c"+"\x30\x10\x00\x07PLANTEDPLANTED")
	eventually(t, "the event", func() bool {
		return strings.Contains(sheaf(t, nil, "status", "--json", "--control", p.Control).Stdout, "PLANTED")
	})

	report := func(config string, wanted ...string) {
		t.Helper()
		got := sheaf(t, nil, "bugreport", "-c", config)
		for _, s := range []string{"PLANTED", body[24:40], body[48:], secret[:12]} {
			if strings.Contains(got.Stdout+got.Stderr, s) {
				t.Errorf("%s is in %+v", s, got)
			}
		}
		for _, s := range wanted {
			if got.Code != cli.ExitOK || !strings.Contains(got.Stdout, s) {
				t.Errorf("%s is not in %+v", s, got)
			}
		}
	}
	report(p.Clients, "go1.", "keylog = 'secrets'", "a gateway is running", `"PUBLISH"`, p.Prints[1], "the oldest line")
	report(clitest.Edited(t, p.Clients, `"clients.key"`, fmt.Sprintf("%q", key)), "key = '(withheld)'")
	report(clitest.Edited(t, p.Clients, `"secrets"`, `"PLANTED//1234"`, `"clients.key"`, `"PLANTED-4567"`), "keylog = '(withheld)'")
	report(clitest.Edited(t, p.Clients, `"token"`, `"PLANTED-in-the-token-file"`), "http_token_file = '(withheld)'")
	report(clitest.Edited(t, p.Clients, "# PLANTED", `log = "PLANTED"`), "is invalid")
	report(filepath.Join(dir, "clients.key"), "is invalid")
	report(filepath.Join(dir, "none"), "go1.", "no such file")
}
