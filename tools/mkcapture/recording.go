package main

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/tools/mkcapture/internal/record"
)

// A recording holds the values of -record and its related flags.
type recording struct {
	record.Config
	dir  string
	only string
}

// asked reports whether -only, -broker or -length was given.
func (r *recording) asked() bool { return r.only != "" || r.Config != record.Config{} }

// run records each selected workload into a file of its own.
// The workloads run one at a time, because they wait for their traffic in real time.
func (r *recording) run(stdout io.Writer) error {
	all := record.Workloads()
	if r.only != "" {
		names := strings.Split(r.only, ",")
		some := slices.DeleteFunc(all, func(w record.Workload) bool { return !slices.Contains(names, w.Name) })
		if len(some) != len(names) {
			return fmt.Errorf("-only %s: mkcapture -h lists the workloads to record", r.only)
		}
		all = some
	}
	for _, w := range all {
		err := writeFile(filepath.Join(r.dir, w.File()),
			func(out io.Writer) (int, error) { return r.write(w, out) }, stdout)
		if errors.Is(err, record.ErrNoBroker) && r.only == "" {
			fix := "name one: -only " + w.Name + " -broker ADDRESS"
			if w.TLS() {
				fix = "apt-get install mosquitto openssl"
			}
			fmt.Fprintf(stdout, "not recorded: %v; %s\n", err, fix)
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// write records a workload to out, compressed with gzip.
func (r *recording) write(w record.Workload, out io.Writer) (packets int, err error) {
	zip, err := gzip.NewWriterLevel(out, gzip.BestCompression)
	if err != nil {
		return 0, err
	}
	// The recorder blocks each packet until it is written, so the buffer is large.
	buffer := bufio.NewWriterSize(zip, 1<<20)
	if packets, err = w.Record(r.Config, buffer); err != nil {
		return packets, err
	}
	return packets, errors.Join(buffer.Flush(), zip.Close())
}
