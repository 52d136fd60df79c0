package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sheaf/engine"
	"sheaf/internal/testbed/logtest"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// echo starts a server that says what it hears.
func echo(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			}()
		}
	}()
	return l.Addr().String()
}

// dial connects to what listens as soon as the server behind it is known to be
// there.
func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	for until := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		c, err := net.Dial("tcp", address)
		if err == nil {
			return c
		}
		if time.Now().After(until) {
			t.Fatal(err)
		}
	}
}

// TestStatus asks gateways that carry something.
func TestStatusOfPair(t *testing.T) {
	p := clitest.NewPair(t, echo(t))
	startPair(t, p)
	c := dial(t, p.Local)
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	if _, err := c.Write(make([]byte, 30_000)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, make([]byte, 30_000)); err != nil {
		t.Fatal(err)
	}
	got := sheaf(t, nil, "status", "-v", "--control", p.Control)
	if got.Code != cli.ExitOK || got.Stderr != "" {
		t.Fatalf("status -v gives %+v, want success without errors", got)
	}
	for _, want := range []string{"sheaf has been up for", "  state          up", "  sent ", "  received ", "  messages  up", "opaque", "breakdown of sent", "flush reasons: ", "subnets 10.2.0.0/24", "  hint: "} {
		if !strings.Contains(got.Stdout, want) {
			t.Errorf("%q is not in\n%s", want, got.Stdout)
		}
	}
	// The object holds what the table shows, and reads back as what was written.
	got = sheaf(t, nil, "status", "--json", "--control", p.Control)
	var s engine.Status
	dec := json.NewDecoder(strings.NewReader(got.Stdout))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&s); err != nil || got.Code != cli.ExitOK {
		t.Fatalf("parsing the JSON gives %v and status gives %+v, want success", err, got)
	}
	if len(s.Peers) != 1 || s.Peers[0].Sent.Bytes < 30_000 || s.Peers[0].Received.Bytes < 30_000 {
		t.Errorf("the status is %+v, want one peer with at least 30 kB in each direction", s)
	}
	var out bytes.Buffer
	indented := json.NewEncoder(&out)
	indented.SetIndent("", "  ")
	if err := indented.Encode(&s); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(got.Stdout, out.String()); diff != "" {
		t.Errorf("written again it is another:\n%s", diff)
	}
	if got := sheaf(t, nil, "status", "--events", "-1", "--control", p.Control); got.Code != cli.ExitUnusable || !strings.Contains(got.Stderr, "expected 0 or more rows") {
		t.Errorf("status --events -1 gives %+v, want ExitUnusable and an error that expects 0 or more rows", got)
	}
	if code := run([]string{"status", "--control", p.Control}, nil, &clitest.Failing{}, io.Discard); code != cli.ExitUnusable {
		t.Errorf("exit code %d where nothing can be written", code)
	}
}

// watchStatus runs "status --watch" until ctx ends.
func watchStatus(ctx context.Context, stdout, stderr io.Writer, args ...string) error {
	root := newRoot()
	root.SetArgs(append([]string{"status", "--watch"}, args...))
	root.SetOut(stdout)
	root.SetErr(stderr)
	return root.ExecuteContext(ctx)
}

// TestStatusWatch watches a gateway that goes away and comes back. No terminal is
// there, so no escape sequence may be.
func TestStatusWatch(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	stop, _, _ := started(t, p.Clients)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var out, errs logtest.Buffer
	done := make(chan error, 1)
	go func() {
		done <- watchStatus(ctx, &out, &errs, "--control", p.Control)
	}()
	reports := func() int { return strings.Count(out.String(), "sheaf has been up for") }
	eventually(t, "rates", func() bool { return strings.Contains(out.String(), "packets/s") })
	stop()
	eventually(t, "a complaint", func() bool { return strings.Contains(errs.String(), "no gateway is running") })
	before := reports()
	started(t, p.Clients)
	eventually(t, "another report", func() bool { return reports() > before })
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if strings.Contains(out.String(), "\x1b") || strings.Count(errs.String(), "\n") != 1 {
		t.Errorf("want no escape sequence in the output, and one line of errors:\n%s\n%s", out.String(), errs.String())
	}

	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	var lines logtest.Buffer
	go func() {
		done <- watchStatus(ctx, &lines, &errs, "--control", p.Control, "--json")
	}()
	eventually(t, "two objects", func() bool { return strings.Count(lines.String(), "\n") >= 2 })
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	for line := range strings.Lines(lines.String()) {
		var s engine.Status
		if err := json.Unmarshal([]byte(line), &s); err != nil || len(s.Peers) != 1 {
			t.Errorf("%v in %q", err, line)
		}
	}
}

// A gateway counts each message by its kind, of however many events.
func TestStatusCountsAllMessages(t *testing.T) {
	p := clitest.NewPair(t, echo(t))
	startPair(t, p)
	c := dial(t, p.Local)
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	stream := []byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01c")
	for i := range 3000 {
		stream = append(stream, clitest.MQTTPublish(fmt.Sprint("plant/", i))...)
	}
	if _, err := c.Write(stream); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, stream); err != nil {
		t.Fatal(err)
	}
	got := sheaf(t, nil, "status", "broker", "--top", "2", "--sort", "link", "--control", p.Control)
	var kind int // more where segments were sent again
	_, row, _ := strings.Cut(got.Stdout, "PUBLISH")
	fmt.Sscan(strings.ReplaceAll(row, ",", ""), &kind)
	if kind < 3000 || strings.Count(got.Stdout, "plant/") != 2*2 { // Each direction has two rows.
		t.Errorf("status gives %+v, want at least 3000 PUBLISH messages, and two topics in each direction", got)
	}
}

func TestStatusViewRefuses(t *testing.T) {
	clitest.WantWords(t, sheaf(t, nil, "status", "--top", "-1").Stderr, "--top -1: expected 0 or more")
	clitest.WantWords(t, sheaf(t, nil, "status", "--sort", "age").Stderr, "expected in, link, saved, messages or name")
}
