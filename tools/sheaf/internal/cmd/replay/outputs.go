package replay

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"sheaf/pcap"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

var errNoHTML = errors.New("the slim build cannot write HTML reports; use the full build")

// These are the kinds of file that --html and --out may replace.
var (
	pageKind    = cli.OutputKind{Name: "an HTML page", Matches: isPage}
	rebuiltKind = cli.OutputKind{Name: "a capture from an earlier --out", Matches: isRebuilt}
)

func isPage(file io.Reader) bool {
	const sample = 256
	head, _ := io.ReadAll(io.LimitReader(file, sample)) // An unreadable file matches nothing.
	head = bytes.ToLower(bytes.TrimSpace(head))
	return bytes.HasPrefix(head, []byte("<!doctype html")) || bytes.HasPrefix(head, []byte("<html"))
}

// isRebuilt reports whether a file has the header that --out writes. Any other capture is probably a recording, as
// in "--out *.pcap".
func isRebuilt(file io.Reader) bool {
	var header bytes.Buffer
	if _, err := pcap.NewWriter(&header); err != nil {
		return false
	}
	content, err := pcap.Decompress(file)
	if err != nil {
		return false
	}
	head, _ := content.Peek(header.Len()) // A shorter file matches nothing.
	return bytes.Equal(head, header.Bytes())
}

// checkOutputs returns an error if --html or --out would destroy a file, or cannot be written.
func (o *options) checkOutputs(files []string, stdin io.Reader) error {
	var inputs []cli.Input
	for _, name := range files {
		if name == stdinName {
			inputs = append(inputs, cli.StandardInput(stdin))
		} else {
			inputs = append(inputs, cli.FileInput(name))
		}
	}
	for _, path := range slices.Concat(o.keyLogs, o.guests, []string{o.path}) {
		inputs = append(inputs, cli.FileInput(path))
	}
	check := func(flag, path string, kind cli.OutputKind) error {
		if path == "" {
			return nil
		}
		if err := cli.CheckOutput(path, kind, inputs...); err != nil {
			return fmt.Errorf("--%s %s: %w", flag, display.Escape(path), err)
		}
		return nil
	}
	if err := check("html", o.html, pageKind); err != nil {
		return err
	}
	return check("out", o.out, rebuiltKind)
}
