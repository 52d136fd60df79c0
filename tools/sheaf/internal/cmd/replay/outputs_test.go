//go:build unix && !slim

package replay

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestOutputsDestroyNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	files := map[string]string{
		"site.log": sensorLog(1, 3, 1), "recorded.pcap": string(classic(101, datagram("one"))), "empty.keys": "",
		"rebuilt.pcap": readings(t, "192.0.2.2:5683", steadyTimes(3)), "page.html": "<!DOCTYPE html>",
	}
	for name, content := range files {
		clitest.WriteText(t, name, content)
	}
	clitest.Must(t, os.Symlink("rebuilt.pcap", "link"), os.Link("rebuilt.pcap", "hardlink"))
	for args, want := range map[string]string{
		"--html site.log recorded.pcap":                   "is not an HTML page",
		"--html recorded.pcap site.log":                   "is not an HTML page",
		"--html page.html page.html":                      "the input page.html",
		"--html empty.keys --keylog empty.keys site.log":  "the input empty.keys",
		"--out ./empty.keys --keylog empty.keys site.log": "the input empty.keys",
		"--out site.log recorded.pcap":                    "is not a capture from an earlier --out",
		"--out page.html site.log":                        "is not a capture from an earlier --out",
		"--out recorded.pcap site.log":                    "is not a capture from an earlier --out",
		"--out link rebuilt.pcap":                         "the input rebuilt.pcap",
		"--out rebuilt.pcap hardlink":                     "the input hardlink",
		"--out hardlink -":                                "standard input",
		"--out . site.log":                                "is a directory",
		"--out new --html ./new site.log":                 "is not an HTML page",
	} {
		stdin, err := os.Open("rebuilt.pcap")
		clitest.Must(t, err)
		got := sheaf(t, stdin, strings.Fields("replay "+args)...)
		stdin.Close()
		if got.Code != cli.ExitUnusable || !strings.Contains(got.Stderr, want) {
			t.Errorf("%s: %+v, want %q", args, got, want)
		}
		for name, content := range files {
			if clitest.ReadText(t, name) != content {
				t.Fatalf("%s has changed %s", args, name)
			}
		}
	}
}

func TestOutputsReplaceTheirOwnKind(t *testing.T) {
	dir := t.TempDir()
	empty, link := clitest.TempFile(t, "empty", nil), filepath.Join(dir, "link")
	clitest.Must(t, os.Symlink("page.html", link))
	for _, out := range []string{empty, empty, filepath.Join(dir, "out.gz"), filepath.Join(dir, "out.gz"), os.DevNull} {
		replayText(t, sensorLog(1, 1, 1), "--out", out, "--html", link)
	}
	clitest.WantWords(t, clitest.ReadText(t, filepath.Join(dir, "page.html")), "Would sheaf help?")
}

func TestOutputsArePrivate(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	for _, flag := range []string{"--out", "--html"} {
		t.Chdir(t.TempDir())
		for _, name := range []string{"old", "target"} {
			clitest.WriteText(t, name, "")
			clitest.Must(t, os.Chmod(name, 0o666))
		}
		clitest.Must(t, os.Symlink("target", "link"), os.Symlink("absent", "dangling"))
		reader, err := os.Open("old")
		clitest.Must(t, err)
		defer reader.Close()

		for _, name := range []string{"new", "old", "link", "dangling"} {
			replayText(t, sensorLog(1, 1, 1), flag, name)
			info, err := os.Stat(name)
			clitest.Must(t, err)
			if info.Mode() != 0o600 || info.Size() == 0 {
				t.Errorf("%s %s: %d bytes with mode %v, want content with mode 0600", flag, name, info.Size(), info.Mode())
			}
		}
		if n, _ := reader.Read(make([]byte, 1)); n > 0 {
			t.Errorf("%s: a reader of the replaced file can read the new one", flag)
		}
	}
}

func TestFailedReplayKeepsAnEarlierPage(t *testing.T) {
	page := filepath.Join(t.TempDir(), "report.html")
	replayText(t, sensorLog(1, 3, 1), "--html", page)
	good := clitest.ReadText(t, page)
	unreadable := iotest.ErrReader(errors.New("the disk has failed"))
	for name, input := range map[string]io.Reader{
		"no messages":     strings.NewReader(`{"unknown":1}`),
		"no known input":  strings.NewReader("\x00\x01\x02"),
		"a reading error": io.MultiReader(strings.NewReader(readings(t, "192.0.2.2:5683", steadyTimes(3))), unreadable),
	} {
		got := sheaf(t, input, "replay", "--html", page, "-")
		if got.Code == cli.ExitOK || clitest.ReadText(t, page) != good {
			t.Fatalf("%s: want a failure and the earlier page, got %+v", name, got)
		}
	}
}
