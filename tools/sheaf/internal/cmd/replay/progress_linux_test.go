package replay

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/clitest"
)

// A posing keeps what is written, and has the descriptor of a file.
type posing struct {
	strings.Builder
	as *os.File
}

func (p *posing) Fd() uintptr { return p.as.Fd() }

// Only a terminal is drawn on, and not for what is over at once.
func TestProgress(t *testing.T) {
	for path, terminal := range map[string]bool{"/dev/ptmx": true, os.DevNull: false} {
		f, err := os.Open(path)
		if err != nil {
			t.Skipf("no terminal to be had: %v", err)
		}
		defer f.Close()
		synctest.Test(t, func(t *testing.T) {
			out := &posing{as: f}
			bar, line := newProgress(out, "monday.pcap"), newLiveCounter(out)
			bar.at(replaying, 100, 1000)
			if out.Len() > 0 || line.due() {
				t.Errorf("%s: progress at once: %q", path, out)
			}
			for _, offset := range []int64{400, 500} {
				time.Sleep(progressAfter)
				bar.at(replaying, offset, 1000)
			}
			bar.at(forecasting, 7, 10)
			parts := bar.divide(tryingWindows, 2)
			parts[0](2, 10)
			parts[1](4, 10)
			time.Sleep(100 * time.Millisecond)
			parts[0](8, 10)
			if strings.Contains(out.String(), "trying windows for monday.pcap  60%") != terminal {
				t.Errorf("%s: the output is %q, want the progress of the windows only on a terminal", path, out)
			}
			bar.end()
			showsStages := strings.Contains(out.String(), "replaying monday.pcap  50%") && strings.Contains(out.String(), "forecasting monday.pcap  70%")
			if showsStages != terminal || line.due() != terminal {
				t.Errorf("%s: the output is %q, want the stages and the live line only on a terminal", path, out)
			}
			time.Sleep(time.Minute)
			if line.due() {
				line.show(replay.Counts{Packets: 20, BytesIn: 3000, BytesWire: 100}, 7)
			}
			clitest.WantWords(t, out.String(), "1 min 1 s: 20 packets, 7 dropped, 3.0 kB without sheaf, 100 B with sheaf, 30x less")
			line.ClearLine()
			if strings.ContainsAny(out.String(), "\r\x1b") != terminal {
				t.Errorf("%s: the output is %q, want control characters only on a terminal", path, out)
			}
		})
	}
}
