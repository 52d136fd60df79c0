//go:build !slim

package main

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sheaf/pcap/pcaptest"
	"sheaf/tools/internal/framedesc"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/cmd/replay"
)

// fanOut returns the first frame of a capture that has only one message for ten flows, as inspect opens it.
func fanOut(t *testing.T) *framedesc.Frame {
	t.Helper()
	file := filepath.Join(pcaptest.Own(t), "fanout-10-ipv6.pcap.gz")
	for line := range strings.Lines(clitest.Run(t, replay.NewInspect(), nil, "--json", "--topic", "#", file).Stdout) {
		var f framedesc.Frame
		clitest.Must(t, json.Unmarshal([]byte(line), &f))
		if f.Packets == 10 && len(f.Groups) == 1 {
			opened := clitest.Run(t, replay.NewInspect(), nil, "--json", "--frame", strconv.FormatUint(f.Number, 10), file)
			clitest.Must(t, json.Unmarshal([]byte(opened.Stdout), &f))
			return &f
		}
	}
	t.Fatal("the capture has no such frame")
	return nil
}

func TestPictureShowsTheFrame(t *testing.T) {
	f := fanOut(t)
	f.Groups[0].Messages[0].Topic = "</text>&\x1b"
	input, err := json.Marshal(f)
	var svg bytes.Buffer
	clitest.Must(t, err, run(bytes.NewReader(input), &svg))
	var picture struct {
		Texts []string `xml:"text"`
	}
	clitest.Must(t, xml.Unmarshal(svg.Bytes(), &picture))
	for _, want := range []string{"1 frame, " + strconv.Itoa(f.BytesFrame) + " bytes", `PUBLISH </text>&\x1b`, "8 more packets", "IPv6", "MQTT"} {
		if !slices.Contains(picture.Texts, want) {
			t.Errorf("the picture lacks %q: %q", want, picture.Texts)
		}
	}
	hundredths := 0
	for _, m := range regexp.MustCompile(`>(\d+)\.(\d\d) bytes<`).FindAllStringSubmatch(svg.String(), -1) {
		n, _ := strconv.Atoi(m[1] + m[2])
		hundredths += n
	}
	if hundredths != 100*f.BytesFrame {
		t.Errorf("the parts have %d hundredths of a byte, and the frame has %d bytes", hundredths, f.BytesFrame)
	}
}

func TestOtherInputIsRefused(t *testing.T) {
	for _, input := range []string{"", "frame 1", `{"groups":[]}`, `{"groups":[{"messages":[{}]}]}`} {
		if err := run(strings.NewReader(input), new(bytes.Buffer)); err == nil {
			t.Errorf("%q was drawn", input)
		}
	}
}
