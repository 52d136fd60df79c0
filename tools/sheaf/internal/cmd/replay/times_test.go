package replay

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/pcap"
	"sheaf/tools/sheaf/internal/clitest"
)

// steadyTimes returns n times that are 100 ms apart.
func steadyTimes(n int) (times []time.Time) {
	for i := range n {
		times = append(times, time.UnixMilli(int64(1_700_000_000_000+100*i)))
	}
	return times
}

// readings returns a capture in which 10.1.0.2 sends a datagram to a server at each of the times.
func readings(t *testing.T, server string, times []time.Time) string {
	t.Helper()
	var file bytes.Buffer
	out, err := pcap.NewWriter(&file)
	clitest.Must(t, err)
	to := netip.MustParseAddrPort(server)
	for i, at := range times {
		packet := datagram(strings.Repeat(fmt.Sprintf("reading %3d;", i), 10))
		copy(packet[12:], append([]byte{10, 1, 0, 2}, to.Addr().AsSlice()...))
		binary.BigEndian.PutUint16(packet[22:], to.Port())
		clitest.Must(t, out.Write(at, packet))
	}
	return file.String()
}

func TestWrongTimeKeepsTheVerdict(t *testing.T) {
	const server, days = "192.0.2.2:5683", 90 * 24 * time.Hour
	steady := verdictOf(t, readings(t, server, steadyTimes(100)))
	for want, c := range map[string]struct {
		from, to int
		shift    time.Duration
	}{
		"The gap of 90 d 0 h after packet 1 (2023-08-16 22:13:20 UTC) is left out": {0, 1, -days},
		"The gap of 90 d 0 h after packet 50 ":                                     {50, 100, days},
		"The clock goes back by 59 min 59 s after packet 50 ":                      {50, 100, -time.Hour},
		"The clock goes back by 89 d 23 h after packet 51 ":                        {50, 51, days},
	} {
		times := steadyTimes(100)
		for i := c.from; i < c.to; i++ {
			times[i] = times[i].Add(c.shift)
		}
		capture := readings(t, server, times)
		v := verdictOf(t, capture)
		wantNear(t, want, v.With, steady.With, 0.02)
		clitest.WantWords(t, strings.Join(v.Assumptions, " "), want)
		clitest.WantWords(t, sheaf(t, nil, "replay", "--check", clitest.TempFile(t, "step.pcap", []byte(capture))).Stderr, want)
	}
}

// The clients would otherwise ping for a month.
func TestStrayMessageAddsNoPings(t *testing.T) {
	log := sensorLog(1, 30, 1) + `{"t":1799000000,"topic":"a","payload":""}`
	clitest.WantWords(t, replayText(t, log), "packets in 30.0 s", "The gap of 104 d 3 h after message 30")
}

func TestPauseCountsOnce(t *testing.T) {
	const payload, flags = `{"t":%d,"topic":"a","payload":"1"}`, "--client-keepalive=0"
	var steady, paused string
	for i := range 200 {
		steady += fmt.Sprintf(payload, 1790000000+i)
		paused += fmt.Sprintf(payload, 1790000000+i+i/100*600)
	}
	v := verdictOf(t, paused, flags)
	wantNear(t, "the month", v.Without, verdictOf(t, steady, flags).Without/4, 0.01)
	clitest.WantWords(t, strings.Join(v.Assumptions, " "), "The pause of 10 min 1 s after message 100")
	clitest.WantWords(t, replayText(t, sensorLog(1, 3, 30)), "Its usual pause of 30 s also follows its last message.")
}

func TestPreviewOfAPipeIsBounded(t *testing.T) {
	for _, size := range []int{maxPreview, maxPreview + 1} {
		start, whole, _ := preview(bytes.NewReader(make([]byte, size)))
		first, _ := io.Copy(io.Discard, start)
		second, _ := io.Copy(io.Discard, whole)
		if first != maxPreview || second != int64(size) {
			t.Errorf("of %d bytes, it read %d and then %d", size, first, second)
		}
	}
}
