// Frames replays captures through two in-memory gateways and prints hashes of
// their frames, so that the output of two commits can be compared:
//
//	go run ./tools/ci/frames            the captures in testdata
//	go run ./tools/ci/frames -quick     those of at most 256 kB, 7 seconds
//	go run ./tools/ci/frames DIR...     those below the directories
//
//	vector	least	736865616600...                    a golden vector of any package
//	captures/stomp-ndpi-queue.pcapng	few	...        one line per capture and configuration:
//	    up 20/713	down 28/933	packets 69	bytes 4e07...	times 77a5...
//
// "up" and "down" count the frames and bytes to and from the broker. "packets"
// counts the packets that the receivers rebuilt. "bytes" is the SHA-256 hash of
// all frames with their directions and lengths, and "times" is a hash of their
// send times. tools/ci/frames.sh runs the program in two commits and compares the
// output.
//
// The program uses as little of the core's API as possible, so that the same
// source compiles in both commits.
package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

func main() {
	err := run(os.Args[1:], os.Stdout, os.Stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
	case err != nil:
		fmt.Fprintln(os.Stderr, "frames:", err)
		os.Exit(1)
	}
}

// quickSize is the largest file that -quick reads. This selects 120 of 160
// captures and takes a tenth of the time. They still cover every protocol,
// telemetry, and fan-out with and without acknowledgements.
const quickSize = 256 << 10

func run(args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("frames", flag.ContinueOnError)
	flags.SetOutput(stderr)
	quick := flags.Bool("quick", false, "leave out files of more than 256 kB")
	if err := flags.Parse(args); err != nil {
		return err
	}
	dirs := flags.Args()
	if len(dirs) == 0 {
		dirs = []string{"testdata"}
	}
	out := bufio.NewWriter(stdout)
	if err := vectors(out, "."); err != nil {
		return err
	}
	for _, dir := range dirs {
		largest := int64(1) << 62
		if *quick {
			largest = quickSize
		}
		if err := captures(out, dir, largest); err != nil {
			return err
		}
	}
	return out.Flush()
}

// capture matches the names of captures.
var capture = regexp.MustCompile(`\.pcap(ng)?(\.gz|\.zst)?$`)

// captures replays the captures under dir in lexical order and prints their
// results.
func captures(out *bufio.Writer, dir string, largest int64) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist) && path == dir:
			return nil
		case err != nil || e.IsDir() || !capture.MatchString(path):
			return err
		}
		if info, err := e.Info(); err != nil || info.Size() > largest {
			return err
		}
		below, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		if err := replay(out, path, filepath.Join(filepath.Base(dir), below)); err != nil {
			return fmt.Errorf("replaying %s: %w", path, err)
		}
		return out.Flush()
	})
}
