package keylog

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/config"
	"sheaf/internal/testbed/logtest"
	"sheaf/internal/testbed/sandboxed"
	_ "sheaf/internal/testbed/testenv"
)

// masterLine returns the key log line of connection n, and the values in it.
func masterLine(n byte) (line string, random [seal.RandomLen]byte, master []byte) {
	random[0] = n
	master = bytes.Repeat([]byte{n, 0xda}, 24)
	return fmt.Sprintf("CLIENT_RANDOM %x %x\n", random, master), random, master
}

func TestSecretsWithoutTables(t *testing.T) {
	s, err := OpenKeys(nil, slog.New(slog.DiscardHandler))
	if err != nil || s.HasServers() || s.Status() != nil || s.Close() != nil {
		t.Errorf("Open without tables = %+v, %v, want no servers, no status and no error", s, err)
	}
}

// The clients' gateway only lists the servers, because its peer has the keys.
func TestSecretsOfThePeer(t *testing.T) {
	s, err := OpenKeys([]config.TLS{{Servers: []string{"10.2.0.10:8883", "[fd00::1]:443"}}, {Servers: []string{"10.2.0.11:8883"}}}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	c := s.SealConfig()
	if c.Secrets != nil {
		t.Error("secrets come from nowhere")
	}
	for a, want := range map[string]bool{
		"10.2.0.10:8883": true, "[::ffff:10.2.0.10]:8883": true, "[fd00::1]:443": true, "10.2.0.11:8883": true,
		"10.2.0.10:8884": false, "10.2.0.12:8883": false, "[fd00::1]:8883": false,
	} {
		if c.Served(netip.MustParseAddrPort(a)) != want {
			t.Errorf("%s is served: %v", a, !want)
		}
	}
	if got := s.Status(); !slices.Equal(got.Servers, []string{"10.2.0.10:8883", "[fd00::1]:443", "10.2.0.11:8883"}) || got.KeyLogs != nil {
		t.Errorf("the status is %+v, want the peer's three servers and no key log", got)
	}
}

// All key logs and TLS servers feed one store.
func TestSecretsAreOneSource(t *testing.T) {
	sandboxed.Skip(t, "holes in files")
	folder := t.TempDir()
	first, r1, m1 := masterLine(1)
	second, r2, m2 := masterLine(2)
	third, r3, m3 := masterLine(3)
	for name, text := range map[string]string{"a": first, "b": second} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s, err := OpenKeys([]config.TLS{
		{Servers: []string{"10.2.0.10:8883"}, KeyLog: filepath.Join(folder, "a")},
		{Servers: []string{"10.2.0.11:8883"}, KeyLog: filepath.Join(folder, "b"), Empty: true},
		{Servers: []string{"10.2.0.12:8883"}, Certificate: "server.pem"},
	}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Writer().Write([]byte(third)); err != nil {
		t.Error(err)
	}
	for i, want := range map[*[seal.RandomLen]byte][]byte{&r1: m1, &r2: m2, &r3: m3} {
		if got := s.SealConfig().Secrets.Secrets(i).Master; !bytes.Equal(got, want) {
			t.Errorf("connection %d is not known", i[0])
		}
	}
	if got := s.Status(); got.Connections != 3 || got.Asked != 3 || got.Known != 3 || got.Lines != 3 || got.Bad != 0 || len(got.KeyLogs) != 2 {
		t.Errorf("the status is %+v, want 2 key logs with 3 good lines, and 3 connections that were asked for and known", got)
	}
	for name, want := range map[string]string{"a": first, "b": ""} { // only what is to be emptied is
		if b, err := os.ReadFile(filepath.Join(folder, name)); err != nil || strings.Trim(string(b), "\x00") != want {
			t.Errorf("%s has %q, %v", name, b, err)
		}
	}
	if err := s.Close(); err != nil || s.SealConfig().Secrets.Secrets(&r1).Master != nil {
		t.Errorf("after Close %v, and secrets are there", err)
	}
}

// Each change in a key log's state is logged once, with advice.
func TestKeyLogIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "keys")
		var log logtest.Buffer
		s, err := OpenKeys([]config.TLS{{Servers: []string{"10.2.0.10:8883"}, KeyLog: path}}, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		seen := 0
		said := func(step string, want ...string) {
			t.Helper()
			synctest.Sleep(time.Second)
			text := log.String()[seen:]
			seen += len(text)
			got := strings.Split(strings.TrimSpace(text), "\n")
			if len(got) != 1 || got[0] == "" {
				t.Errorf("%s: logged %q", step, got)
			}
			for _, w := range want {
				if !strings.Contains(text, w) {
					t.Errorf("%s: %q is not in %q", step, w, got)
				}
			}
		}
		said("not there", "level=INFO", "waiting for", path)
		line, _, _ := masterLine(1)
		if err := os.WriteFile(path, []byte(line), 0o644); err != nil {
			t.Fatal(err)
		}
		said("for others", "level=ERROR", "other users can read", "chmod 600 "+path)
		if err := os.Chmod(path, 0o600); err != nil {
			t.Fatal(err)
		}
		said("fixed", "reading the key log", path)
		if s.Status().Connections != 1 {
			t.Errorf("the status is %+v, want the secrets of one connection", s.Status())
		}
	})
}

func TestOnlyAGatewayWithoutKeyLogDecryptsWhatItsHubNames(t *testing.T) {
	server := netip.MustParseAddrPort("192.0.2.2:8883")
	for keyLog, want := range map[string]bool{"": true, filepath.Join(t.TempDir(), "log"): false} {
		s, err := OpenKeys([]config.TLS{{Servers: []string{"10.2.0.10:8883"}, KeyLog: keyLog}}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		lane := s.SealConfig()
		s.SetAdopted([]netip.AddrPort{server})
		if lane.Served(server) != want || s.HasAdopted(server.Addr()) != want {
			t.Errorf("with the key log %q, the server is decrypted: %v", keyLog, !want)
		}
		s.SetAdopted(nil)
		if lane.Served(server) {
			t.Error("a server that was given back is still decrypted")
		}
	}
}
