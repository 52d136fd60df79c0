//go:build !slim

package replay

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"

	"sheaf/engine/aggregate"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/pcap/pcaptest"
	"sheaf/tools/internal/framedesc"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

func capture(t *testing.T, name string) string { return filepath.Join(pcaptest.Own(t), name) }

// inspect returns the output of a command line that must succeed.
func inspect(t *testing.T, args ...string) string {
	t.Helper()
	r := clitest.Run(t, NewInspect(), nil, args...)
	if r.Code != cli.ExitOK {
		t.Fatalf("inspect %q: exit code %d: %s", args, r.Code, r.Stderr)
	}
	return r.Stdout
}

func frames(t *testing.T, args ...string) (all []framedesc.Frame) {
	t.Helper()
	for line := range strings.Lines(inspect(t, append(args, "--json")...)) {
		var f framedesc.Frame
		clitest.Must(t, json.Unmarshal([]byte(line), &f))
		all = append(all, f)
	}
	return all
}

// A logged is one message of a log.
type logged struct{ topic, body string }

// logOf writes a log with one message a second.
func logOf(t *testing.T, messages ...logged) string {
	var log []byte
	for i, m := range messages {
		line, err := json.Marshal(struct {
			Time    int    `json:"time"`
			Topic   string `json:"topic"`
			Payload string `json:"payload"`
		}{1_700_000_000 + i, m.topic, m.body})
		clitest.Must(t, err)
		log = append(append(log, line...), '\n')
	}
	return clitest.TempFile(t, "log.json", log)
}

// noise returns n random letters.
func noise(n int) string {
	random := rand.New(rand.NewPCG(1, 2))
	b := make([]byte, n)
	for i := range b {
		b[i] = byte('a' + random.IntN(26))
	}
	return string(b)
}

func wantSum(t *testing.T, what string, want float64, parts ...float64) {
	t.Helper()
	sum := 0.0
	for _, p := range parts {
		sum += p
	}
	if math.Abs(sum-want) > 0.001 {
		t.Fatalf("%s has %v bytes, and its parts %v", what, want, parts)
	}
}

func wantCostsToAddUp(t *testing.T, f *framedesc.Frame) {
	t.Helper()
	o, what := &f.Overhead, fmt.Sprint("frame ", f.Number)
	parts := []float64{o.Framing, o.Head, o.Padding, o.Rounding, o.OtherGroups}
	for _, g := range f.Groups {
		own := []float64{g.Shared.Cost, g.Addresses.Cost}
		for _, m := range g.Messages {
			own = append(own, m.Cost)
		}
		for _, d := range g.Differences {
			own = append(own, d.Cost)
		}
		wantSum(t, "a group of "+what, g.Cost, own...)
		parts = append(parts, g.Cost)
	}
	wantSum(t, what, float64(f.BytesFrame), parts...)
	// The rounding takes whatever was not measured. Each byte that it saves is 256 times less likely than the last.
	if o.Rounding > 1.01 || o.Rounding < -3 {
		t.Fatalf("%s has %v bytes of rounding", what, o.Rounding)
	}
}

func TestFramesAreThoseOfReplay(t *testing.T) {
	for _, args := range [][]string{
		{capture(t, "fanout-10-ipv6.pcap.gz")},
		{capture(t, "odd.pcap")},
		{capture(t, "recorded/mqtt-tls13-large-3-lossy.pcapng.gz")},
		{capture(t, "recorded/mqtt-single-qos1.pcap.gz"), "--profile", "metered", "--pad", "64", "--isolate", "flows"},
		{logOf(t, logged{"a", noise(20_000)}, logged{"a", strings.Repeat("0", 20_000)}), "--compress", "9", "--similarity", "none"},
	} {
		var want, got replay.Counts
		clitest.Must(t, json.Unmarshal([]byte(clitest.Run(t, New(), nil, append(args, "--json")...).Stdout), &want))
		for i, f := range frames(t, args...) {
			wantCostsToAddUp(t, &f)
			if f.Number != uint64(i+1) {
				t.Fatalf("frame %d has the number %d", i+1, f.Number)
			}
			got.Frames++
			got.Rebuilt += uint64(f.Packets)
			got.BytesIn += uint64(f.BytesIn)
			got.BytesFrames += uint64(f.BytesFrame)
		}
		want = replay.Counts{Frames: want.Frames, Rebuilt: want.Rebuilt, BytesIn: want.BytesIn, BytesFrames: want.BytesFrames}
		if got != want || got.Frames == 0 {
			t.Errorf("%q:\n got %+v\nwant %+v", args, got, want)
		}
	}
}

// lastFanOut returns the number of the last frame that begins with a message for n flows.
func lastFanOut(t *testing.T, file string, n int) string {
	t.Helper()
	for _, f := range slices.Backward(frames(t, "--topic", "#", file)) {
		if f.Groups[0].Packets == n && len(f.Groups[0].Messages) > 0 {
			return strconv.FormatUint(f.Number, 10)
		}
	}
	t.Fatalf("%s has no such frame", file)
	return ""
}

func TestOpenedFrame(t *testing.T) {
	for _, test := range []struct {
		file  string
		flows int
		words []string
	}{
		{"fanout-10-ipv6.pcap.gz", 10, []string{
			"from the broker", "all the expected packets had arrived", "TCP over IPv6, flags PSH ACK", "MQTT PUBLISH plant/",
			"as a change to an earlier one, similar by topic", "from [fd00:2::10]:1883 to ", "and 8 more",
			"10 flows known from the last similar packets", "as predicted: ", "IPv6 fd00:2::10 > ", "TCP 1883 > ", "body of ",
		}},
		{"recorded/mqtt-tls13-keyupdate-6-qos1.pcapng.gz", 6, []string{
			"TLS that the other gateway rebuilds", "TLS record application_data", "decrypted MQTT PUBLISH plant/", "packet identifier ", `decrypted body of `,
		}},
	} {
		file := capture(t, test.file)
		text := inspect(t, "--frame", lastFanOut(t, file, test.flows), file)
		clitest.WantWords(t, text, test.words...)
		wantColumnToAddUp(t, text)
	}
}

func TestRecordsThatCrossSegments(t *testing.T) {
	file := capture(t, "recorded/mqtt-tls13-large-3-lossy.pcapng.gz")
	largest := slices.MaxFunc(frames(t, "--topic", "#", file), func(a, b framedesc.Frame) int { return a.BytesIn - b.BytesIn })
	text := inspect(t, "--frame", strconv.FormatUint(largest.Number, 10), file)
	clitest.WantWords(t, text, "TLS record (continued from an earlier packet)", "decrypted MQTT (continued from an earlier packet)")
	if strings.Contains(text, "not decoded") {
		t.Errorf("a valid record counts as malformed:\n%s", text)
	}
}

func TestCostsGoToTheirParts(t *testing.T) {
	file := capture(t, "fanout-10-ipv6.pcap.gz")
	syn := frames(t, "--frame", "1", file)[0].Groups[0]
	seq := syn.Differences[slices.IndexFunc(syn.Differences, func(d framedesc.Difference) bool { return d.Field == "sequence number" })]
	if syn.Addresses.New != 1 || syn.Addresses.Cost < 4 || syn.Shared.Cost > 3 || math.Abs(seq.Cost-4) > 0.2 || seq.Predicted {
		t.Errorf("the first SYN must pay for its addresses, and four bytes for its sequence number: %+v", syn)
	}
	last := frames(t, "--frame", lastFanOut(t, file, 10), file)[0].Groups[0]
	if last.Addresses.Listed != 10 || last.Addresses.Cost > 0.5 || len(last.Rebuilt) != 10 {
		t.Errorf("the usual subscribers must cost almost nothing: %+v", last.Addresses)
	}
}

// wantColumnToAddUp checks that the last cost in the text of a frame is the sum of the others.
func wantColumnToAddUp(t *testing.T, text string) {
	t.Helper()
	var costs []float64
	for _, m := range regexp.MustCompile(`(?m)^ +(-?\d+\.\d\d)  `).FindAllStringSubmatch(text, -1) {
		cost, _ := strconv.ParseFloat(m[1], 64)
		costs = append(costs, cost)
	}
	wantSum(t, text, costs[len(costs)-1], costs[:len(costs)-1]...)
}

func TestMessagesSayHowTheyWereSent(t *testing.T) {
	first, second := `{"t":21.5,"state":"RUN"}`, `{"t":21.6,"state":"RUN"}`
	file := logOf(t, logged{"a", first}, logged{"a", second}, logged{"a", first}, logged{"b", second})
	var got []string
	var costs []float64
	for _, f := range frames(t, "--topic", "+", file) {
		for _, g := range f.Groups {
			for _, m := range g.Messages {
				if m.Topic != "" {
					got, costs = append(got, fmt.Sprint(m.Topic, " ", m.Body, " ", m.Coding, " ", m.Similar)), append(costs, m.Cost)
				}
			}
		}
	}
	want := []string{"a " + first + " modelled ", "a " + second + " changed topic", "a " + first + " repeated topic", "b " + second + " changed type and length"}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	if costs[0] < 10 || costs[1] > costs[0]/2 || costs[2] > costs[1] {
		t.Errorf("the costs are %v", costs)
	}
}

func TestTopic(t *testing.T) {
	file := logOf(t, logged{"plant/1/temp", "1"}, logged{"plant/2/temp", "2"}, logged{"plant/2/file", noise(5000)}, logged{"a*b", "3"})
	for filter, want := range map[string][]string{
		"plant/1/temp": {"plant/1/temp"},
		"plant/+/temp": {"plant/1/temp", "plant/2/temp"},
		"plant/2/#":    {"plant/2/temp", "plant/2/file"},
		"a*b":          {"a*b"},
	} {
		var got []string
		bytes := 0
		for _, f := range frames(t, "--topic", filter, file) {
			for _, g := range f.Groups {
				for _, m := range g.Messages {
					if m.Topic != "" {
						got, bytes = append(got, m.Topic), bytes+m.Bytes
					}
				}
			}
		}
		if got := slices.Compact(got); !slices.Equal(got, want) {
			t.Errorf("%s selects %q, want %q", filter, got, want)
		}
		if slices.Contains(want, "plant/2/file") && bytes < 5000 {
			t.Errorf("%s selects %d bytes, without the later segments of the file", filter, bytes)
		}
	}
	clitest.WantWords(t, inspect(t, "--topic", "a*b", file), "to broker", "a*b", "1 of ")

	text := inspect(t, "--topic", "other", "--frame", "1", file)
	clitest.WantWords(t, text, "that --topic does not select")
	wantColumnToAddUp(t, text)
}

func TestTopicsAndBodiesStayText(t *testing.T) {
	const hostile = "\x1b]0;x\a\r\n\t\u009b\u202e"
	file := logOf(t, logged{"t" + hostile, "b" + hostile + noise(300)})
	all := frames(t, "--topic", "t"+hostile, file)
	if len(all) != 1 {
		t.Fatalf("%d frames have the topic", len(all))
	}
	number := strconv.FormatUint(all[0].Number, 10)
	for _, args := range [][]string{{file}, {"--frame", number, file}, {"--all-bytes", "--frame", number, file}, {"--json", "--frame", number, file}} {
		text := inspect(t, args...)
		if strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
			t.Errorf("%q prints a control character:\n%q", args, text)
		}
		if args[0] != "--json" {
			clitest.WantWords(t, text, `t\x1b]0;x\x07\x0d`, `\x09\u009b\u202e`)
		}
	}
	for line := range strings.Lines(inspect(t, "--frame", number, file)) {
		if n := len([]rune(line)); n > 100 {
			t.Errorf("a line has %d characters: %s", n, line)
		}
	}
}

func TestMistakes(t *testing.T) {
	file := logOf(t, logged{"a", "1"})
	for _, test := range []struct {
		args []string
		code int
		want string
	}{
		{nil, cli.ExitUnusable, "expected one capture"},
		{[]string{file, file}, cli.ExitUnusable, "and got 2"},
		{[]string{file + "x"}, cli.ExitUnusable, "cannot be opened"},
		{[]string{clitest.TempFile(t, "text", []byte("\x00\x01 no capture, and no log either"))}, cli.ExitUnusable, "expected a pcap"},
		{[]string{"--frame", "0", file}, cli.ExitUnusable, "numbered from 1"},
		{[]string{"--frame", "1000", file}, cli.ExitUnusable, "becomes only"},
		{[]string{"--packet", "0", file}, cli.ExitUnusable, "packets are numbered from 1"},
		{[]string{"--packet", "-1", file}, cli.ExitUnusable, "packets are numbered from 1"},
		{[]string{"--packet", "1", "--frame", "1", file}, cli.ExitUnusable, "only one of them"},
		{[]string{"--topic", "", file}, cli.ExitUnusable, "expected a topic"},
		{[]string{"--window", "2h", file}, cli.ExitUnusable, "--window"},
		{[]string{"--topic", "b", file}, cli.ExitOK, `no frame has the topic "b"`},
	} {
		r := clitest.Run(t, NewInspect(), nil, test.args...)
		if r.Code != test.code || r.Stdout != "" || !strings.Contains(r.Stderr, test.want) {
			t.Errorf("%q: %+v, want %q", test.args, r, test.want)
		}
	}
}

func TestOpeningAFrameEndsTheReplay(t *testing.T) {
	whole := clitest.ReadText(t, capture(t, "odd.pcap"))
	damaged := whole[:len(whole)-1]
	list := clitest.Run(t, NewInspect(), strings.NewReader(damaged), "-")
	clitest.WantWords(t, list.Stderr, "the preceding packets were replayed")
	opened := clitest.Run(t, NewInspect(), strings.NewReader(damaged), "--frame", "1", "-")
	if opened.Code != cli.ExitOK || !strings.HasPrefix(opened.Stdout, "frame 1, ") || opened.Stderr != "" {
		t.Errorf("the replay has reached the damage: %+v", opened)
	}
}

func TestSkippedPacketsAreReported(t *testing.T) {
	const fileHeader, recordHeader = 24, 16
	file := []byte(clitest.ReadText(t, capture(t, "odd.pcap")))
	length := binary.LittleEndian.Uint32(file[fileHeader+8:])
	file = file[:fileHeader+recordHeader+length-1]
	binary.LittleEndian.PutUint32(file[fileHeader+8:], length-1) // The only packet now lacks its last byte.
	r := clitest.Run(t, NewInspect(), nil, clitest.TempFile(t, "short.pcap", file))
	clitest.WantWords(t, r.Stderr, "1 packet skipped: 1 cut short", "there are no frames")
}

func TestFailingOutput(t *testing.T) {
	var stderr strings.Builder
	code := cli.Execute(NewInspect(), []string{logOf(t, logged{"a", "1"})}, io.MultiReader(), new(clitest.Failing), &stderr)
	if code != cli.ExitUnusable || !strings.Contains(stderr.String(), "writing the frames") {
		t.Errorf("exit code %d: %s", code, &stderr)
	}
}

func TestEveryReasonHasWords(t *testing.T) {
	for why := range len(aggregate.Stats{}.Flushes) {
		if name := aggregate.Reason(why).String(); reasons[name].long == "" {
			t.Errorf("the reason %q has none", name)
		}
	}
}
