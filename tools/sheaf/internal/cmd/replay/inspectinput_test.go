//go:build !slim

package replay

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"sheaf/pcap"
	"sheaf/pcap/pcaptest"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestPipedLogIsReadLikeAFile(t *testing.T) {
	log := `{"t":1789996400,"to":"a/b","payload":""}`
	for i := range 20 {
		log += fmt.Sprintf(`{"t":%d,"to":"a/b","payload":"1"}`, 1790000000+i)
	}
	log += `{"t":17`
	name := clitest.TempFile(t, "site.log", []byte(log))
	for flags, doubts := range map[string]int{"": 2, "--frame 1": 2, "--gaps keep": 1, "--gaps close --fields topic=to": 0} {
		file := clitest.Run(t, NewInspect(), nil, append(strings.Fields(flags), name)...)
		pipe := clitest.Run(t, NewInspect(), strings.NewReader(log), append(strings.Fields(flags), "-")...)
		isSame := pipe.Stdout == file.Stdout && pipe.Stderr == strings.ReplaceAll(file.Stderr, name, "-")
		if !isSame || pipe.Code != cli.ExitOK || strings.Count(pipe.Stderr, "ambiguous: ") != doubts {
			t.Errorf("%q: got %+v from the pipe, and %+v from the file", flags, pipe, file)
		}
		clitest.WantWords(t, pipe.Stderr, "21 used", "cut off", "1 h 0 min after message 1")
	}
}

func TestPipedCaptureNamesTheGapThatItKept(t *testing.T) {
	var file bytes.Buffer
	out, err := pcap.NewWriter(&file)
	clitest.Must(t, err)
	for i, p := range pcaptest.Load(t, capture(t, "telemetry-40.pcap.gz")).Packets[:20] {
		clitest.Must(t, out.Write(time.Unix(int64(1790000000+i+min(i, 1)*86400), 0), p.Data))
	}
	clitest.WantWords(t, clitest.Run(t, NewInspect(), &file, "-").Stderr, "the gap of 1 d 0 h after packet 1", "save the input to a file")
}
