package engine

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/testbed/certtest"
)

// These tests run a hub with two sites. The owner's site carries a TLS connection, and the
// other site replays a recording of it. A gateway decrypts every record that it has a key
// for, so the other site's count of decrypted records shows whether the hub sent it one.

// startTLSHub starts a hub for 10.0.0.0/24 and sites for 10.1.0.0/24 and 10.2.0.0/24. tables
// has the rest of their configurations, in that order.
func startTLSHub(t testing.TB, tables [3]string) (owner, other *site) {
	t.Helper()
	var texts, peers [3]string
	dir, listen := t.TempDir(), networkOf(t).Free()
	for i := range texts {
		key := filepath.Join(dir, fmt.Sprint(i))
		peers[i] = fmt.Sprintf("[[peer]]\nname = \"g%d\"\nallowed = [\"10.%[1]d.0.0/24\"]\nfingerprint = %q\n", i, newKey(t, key))
		texts[i] = fmt.Sprintf("key = %q\ncontrol = \"off\"\n%s", key, tables[i])
	}
	hub := start(t, fmt.Sprintf("listen = %q\n", listen)+texts[0]+peers[1]+peers[2])
	toHub := peers[0] + fmt.Sprintf("endpoint = %q\n", listen)
	owner, other = start(t, texts[1]+toHub), start(t, texts[2]+toHub)
	waitUp(t, hub, owner, other)
	return owner, other
}

// A tlsRecorder keeps both directions of a connection.
type tlsRecorder struct {
	net.Conn
	written, read []byte
}

func (r *tlsRecorder) Write(b []byte) (int, error) {
	r.written = append(r.written, b...)
	return r.Conn.Write(b)
}

func (r *tlsRecorder) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	r.read = append(r.read, b[:n]...)
	return n, err
}

// recordTLSEcho exchanges messages with a TLS echo server and leaves the connection open.
func recordTLSEcho(t testing.TB, address string, cfg *tls.Config) (client, server [][]byte) {
	t.Helper()
	r := &tlsRecorder{Conn: dial(t, address)}
	_ = r.SetDeadline(time.Now().Add(hangGuard))
	c := tls.Client(r, cfg)
	for range 5 {
		if _, err := io.WriteString(c, "hello"); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 5)); err != nil {
			t.Fatal(err)
		}
	}
	return splitTLSRecords(r.written), splitTLSRecords(r.read)
}

func splitTLSRecords(stream []byte) (records [][]byte) {
	for len(stream) > 0 {
		n := 5 + int(binary.BigEndian.Uint16(stream[3:]))
		records, stream = append(records, stream[:n]), stream[n:]
	}
	return records
}

// helloFragment returns a record with only the start of a hello, including its random and
// cipher suite. A TLS server waits for the rest instead of answering.
func helloFragment(record []byte) []byte {
	body := record[5:min(len(record), 85)]
	return slices.Concat(record[:3], []byte{0, byte(len(body))}, body)
}

// replayTLS sends each hello in a segment of its own, and then the records. It fails the test
// if the other site decrypts any of them, or if the owner's site did not.
func replayTLS(t testing.TB, owner, other *site, c net.Conn, hellos, records [][]byte) {
	t.Helper()
	await := func(what string, done func(status.Peer) bool) {
		t.Helper()
		for deadline := time.Now().Add(hangGuard); !done(other.g.Status().Peers[0]); time.Sleep(5 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("timed out waiting for %s", what)
			}
		}
	}
	for _, segment := range append(hellos, bytes.Join(records, nil)) {
		time.Sleep(200 * time.Millisecond) // The hub's ACK, which would carry the key, gets a head start.
		before := other.g.Status().Peers[0]
		if _, err := c.Write(segment); err != nil {
			t.Fatal(err)
		}
		await("the hub's reply", func(p status.Peer) bool {
			return p.Sent.Bytes >= before.Sent.Bytes+uint64(len(segment)) && p.Received.Packets > before.Received.Packets
		})
	}
	await("the replayed records", func(p status.Peer) bool {
		seen := p.Lanes[0].TLS.Records
		for _, n := range p.Lanes[0].TLS.Carried {
			seen += n
		}
		return seen >= 5
	})
	if n := other.g.Status().Peers[0].Lanes[0].TLS.Records; n != 0 {
		t.Errorf("the other site decrypted %d of the owner's records", n)
	}
	if n := owner.g.Status().Peers[0].Lanes[0].TLS.Records; n < 3 {
		t.Errorf("the owner's site decrypted only %d records", n)
	}
}

// serveLoopback handles each connection to a new loopback port in a goroutine.
func serveLoopback(t testing.TB, handle func(net.Conn)) net.Addr {
	t.Helper()
	l, err := networkOf(t).Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				handle(c)
			}()
		}
	}()
	return l.Addr()
}

// A tlsEcho is a TLS echo server, a configuration for its clients and an empty key log.
type tlsEcho struct {
	address        net.Addr
	client, server *tls.Config
	keyLog         *os.File
}

func startTLSEcho(t testing.TB, version uint16, serverLogs bool) *tlsEcho {
	t.Helper()
	keyLog, err := os.OpenFile(filepath.Join(t.TempDir(), "keys"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { keyLog.Close() })
	ca := certtest.NewCA(t, "test CA")
	e := &tlsEcho{
		client: &tls.Config{ServerName: "broker.test", RootCAs: ca.Pool(), MaxVersion: version},
		server: &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}})}},
		keyLog: keyLog,
	}
	if serverLogs {
		e.server.KeyLogWriter = keyLog
	} else {
		e.client.KeyLogWriter = keyLog
	}
	e.address = serveLoopback(t, func(raw net.Conn) {
		c := tls.Server(raw, e.server)
		_, _ = io.Copy(c, c)
	})
	return e
}

func TestServerKeysStayWithTheirSite(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, source := range []string{"key log", "termination"} {
			for _, replay := range []string{"whole connection", "both hellos"} {
				runInMemory(t, tls.VersionName(version)+"/"+source+"/"+replay, func(t *memoryTest) {
					const named, terminate = "[[tls]]\nserver = [\"10.0.0.10:8883\"]\n", "[terminate]\nprefixes = [\"10.0.0.10/32\"]\n"
					e := startTLSEcho(t, version, true)
					tables := [3]string{fmt.Sprintf(terminate+"map = { \"10.0.0.10:8883\" = %q }\n"+named+"keylog = %q\n", e.address, e.keyLog.Name())}
					if source == "termination" {
						certificate, key := certtest.Write(t, t.TempDir(), "server", e.server.Certificates[0])
						tables[0] = fmt.Sprintf(terminate+named+"to = %q\ncertificate = %q\nprivate_key = %q\n", echoServer(t), certificate, key)
					}
					local := [2]string{t.network.Free(), t.network.Free()}
					for i, from := range local {
						tables[i+1] = fmt.Sprintf("address = \"10.%d.0.1\"\n[[forward]]\nfrom = \"tcp:%s\"\nto = \"10.0.0.10:8883\"\n"+named, i+1, from)
					}
					owner, other := startTLSHub(t, tables)
					client, server := recordTLSEcho(t, local[0], e.client)
					hellos := [][]byte{client[0]}
					if replay == "both hellos" {
						hellos = [][]byte{helloFragment(client[0]), helloFragment(server[0])}
					}
					replayTLS(t, owner, other, dial(t, local[1]), hellos, client[1:])
				})
			}
		}
	}
}

func TestClientKeysStayWithTheirSite(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		runInMemory(t, tls.VersionName(version), func(t *memoryTest) {
			const named = "[[tls]]\nserver = [\"10.1.0.10:8883\", \"10.2.0.10:8883\"]\n"
			e, accepted := startTLSEcho(t, version, false), make(chan net.Conn, 1)
			replayer := serveLoopback(t, func(c net.Conn) {
				if _, err := c.Read(make([]byte, 1)); err == nil { // Reachability probes send nothing.
					accepted <- c
					<-t.Context().Done()
				}
			})
			tables := [3]string{fmt.Sprintf("address = \"10.0.0.1\"\n"+named+"keylog = %q\n", e.keyLog.Name())}
			local := [2]string{t.network.Free(), t.network.Free()}
			for i, to := range []net.Addr{e.address, replayer} {
				tables[0] += fmt.Sprintf("[[forward]]\nfrom = \"tcp:%s\"\nto = \"10.%d.0.10:8883\"\n", local[i], i+1)
				tables[i+1] = fmt.Sprintf(named+"[terminate]\nprefixes = [\"10.%d.0.10/32\"]\nmap = { \"10.%[1]d.0.10:8883\" = %q }\n", i+1, to)
			}
			owner, other := startTLSHub(t, tables)
			client, server := recordTLSEcho(t, local[0], e.client)
			if _, err := io.WriteString(dial(t, local[1]), "?"); err != nil {
				t.Fatal(err)
			}
			select {
			case c := <-accepted:
				replayTLS(t, owner, other, c, [][]byte{client[0], server[0]}, server[1:])
			case <-time.After(hangGuard):
				t.Fatal("the hub did not connect to the other site")
			}
		})
	}
}
