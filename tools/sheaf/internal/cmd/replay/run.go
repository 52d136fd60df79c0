package replay

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sheaf/pcap"
	"sheaf/tools/replay"
	"sheaf/tools/replay/forecast"
	"sheaf/tools/replay/msglog"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

// stdinName is the file name that stands for standard input.
const stdinName = "-"

// A runner is one run of `sheaf replay`.
type runner struct {
	opts           *options
	cfg            replay.Config
	forecast       forecast.Config
	keyLogs        keyLogs
	fields         msglog.Fields
	stdin          io.Reader
	stdout, stderr io.Writer
	// framesOnly is set by a player, which needs no forecast, and whose output a progress bar would disturb.
	framesOnly bool
}

// newRunner completes and checks the options of a command. The caller must clear the runner's key logs.
func newRunner(cmd *cobra.Command, o *options, files []string) (*runner, error) {
	o.given = cmd.Flags().Changed
	o.shell = cli.Shell(cmd)
	if err := o.load(cmd.ErrOrStderr()); err != nil {
		return nil, err
	}
	cfg, err := o.config()
	if err != nil {
		return nil, err
	}
	switch piped := slices.Index(files, stdinName); {
	case piped >= 0 && slices.Contains(files[piped+1:], stdinName):
		return nil, errors.New("standard input was given twice")
	case o.sites != "" && len(files) != 1:
		return nil, errors.New("--sites needs exactly one file; join logs with cat, and captures with mergecap")
	case o.sites != "" && (o.html != "" || o.compare || o.split || len(o.guests) > 0):
		return nil, errors.New(
			"--sites cannot be combined with --html, --compare, --split or --guests, which describe one link")
	case o.check && (o.html != "" || o.compare || o.split || o.verbose || len(o.guests) > 0):
		return nil, errors.New(
			"--check prints one line, so it cannot be combined with --html, --compare, --split, --verbose or --guests")
	case o.hasBudgetCheck() && o.gateway.Tariff().Budget <= 0:
		return nil, fmt.Errorf("--budget %q: --check needs a budget of more than 0 bytes", o.budget)
	case o.out == stdinName:
		return nil, errors.New("--out -: expected the name of a file, since the report goes to standard output")
	case o.out != "" && len(files) > 1:
		return nil, fmt.Errorf("--out supports one capture, not %d", len(files))
	case o.out != "" && o.live != "":
		return nil, errors.New("--out cannot be combined with --live")
	case o.html == stdinName || (o.html != "" && o.html == o.out):
		return nil, fmt.Errorf("--html %s: expected the name of a separate file", display.Escape(o.html))
	case o.html != "" && len(files) > 1:
		return nil, fmt.Errorf("--html supports one capture, not %d; join them with mergecap", len(files))
	case o.html != "" && slim:
		return nil, fmt.Errorf("--html %s: %w", display.Escape(o.html), errNoHTML)
	}
	month, err := o.forecastConfig()
	if err != nil {
		return nil, err
	}
	fields, err := msglog.ParseFields(strings.Join(o.fields, ","))
	if err != nil {
		return nil, fmt.Errorf("--fields %w", err)
	}
	secrets, err := readKeyLogs(o.keyLogs)
	if err != nil {
		return nil, err
	}
	if cfg.Names, err = readGuests(o.guests); err != nil {
		return nil, err
	}
	return &runner{
		opts: o, cfg: cfg, forecast: month, keyLogs: secrets, fields: fields,
		stdin: cmd.InOrStdin(), stdout: cmd.OutOrStdout(), stderr: cmd.ErrOrStderr(),
	}, nil
}

// run replays the files in order. It continues with the next file after an error.
func (r *runner) run(files []string) error {
	out := display.NewBuffer(display.Width(r.stdout))
	var total summary
	for i, name := range files {
		res := r.replay(name)
		report := res.Report
		if r.opts.check {
			res.Check = newCheck(res, r.opts)
			r.printNotes(res)
		} else {
			r.warn(report)
		}
		r.price(res)
		total.add(res)
		if report.Survey != nil { // This comes first, because Ctrl-C may have closed standard output.
			if err := r.writeHTML(res); err != nil {
				cli.PrintError(r.stderr, fmt.Errorf("--html: %w", err))
				total.unusable++
			}
		}
		switch {
		case r.opts.json:
			if err := json.NewEncoder(out).Encode(res); err != nil {
				return fmt.Errorf("writing the report on %s: %w", display.Escape(name), err)
			}
		case r.opts.check:
			out.WriteString(res.Check.line(name))
		case report.Error == "" || report.Packets > 0:
			if i > 0 {
				out.WriteByte('\n')
			}
			r.opts.layout.write(out, func(w io.Writer) { writeResult(w, res, r.opts) })
		}
		if _, err := out.WriteTo(r.stdout); err != nil {
			return fmt.Errorf("writing the report on %s: %w", display.Escape(name), err)
		}
	}
	if !r.opts.json && !r.opts.check && len(files) > 1 {
		r.opts.layout.write(out, func(w io.Writer) { total.write(w, r.opts.layout) })
	}
	if _, err := out.WriteTo(r.stdout); err != nil {
		return fmt.Errorf("writing the summary: %w", err)
	}
	return total.exitCode()
}

// warn prints a report's problems to standard error.
func (r *runner) warn(p *replay.Report) {
	damage := p.Damage
	if damage != "" {
		damage += "; the preceding packets were replayed"
	}
	problems := []string{p.Error, damage, p.Fault, p.Difference, dropWarning(p)}
	if p.NoBroker && p.Packets > p.Skipped {
		problems = append(problems, fmt.Sprintf("no packet is from or to the broker %v; check --broker", r.cfg.Broker))
	}
	for _, problem := range problems {
		if problem != "" {
			cli.PrintError(r.stderr, fmt.Errorf("%s: %s", display.Escape(p.File), problem))
		}
	}
}

// replay replays a file or an interface and records any error in the report.
func (r *runner) replay(name string) result {
	try := r.replayFile
	if r.opts.live != "" {
		try = r.listen
	}
	res, err := try(name)
	if res.Report == nil {
		res.Report = replay.NewReport(name)
	}
	if err != nil {
		res.Error = err.Error()
	}
	return res
}

// replayFile replays a file. The report is nil if nothing was replayed. A panic becomes an error
// for this file, so that the remaining files are still processed.
func (r *runner) replayFile(name string) (res result, err error) {
	var in *input
	defer func() {
		if v := recover(); v != nil {
			res = result{}
			err = panicError(in, v)
		}
	}()
	file, size, err := r.open(name)
	if err != nil {
		return res, err
	}
	if f, ok := file.(*os.File); ok && name != stdinName {
		defer f.Close()
	}
	var bar *progress
	if !r.framesOnly {
		bar = newProgress(r.stderr, name)
	}
	defer bar.end()

	var times gapSurvey
	start, whole, isRegular := preview(file)
	read := &countingReader{r: start}
	in, err = r.newInput(read)
	isSparse := false
	if err == nil && r.canSurvey(in, isRegular) {
		progress := func() { bar.at(reading, in.progress(read.offset), size) }
		if err := in.survey(&times, r.opts.gaps, progress); err != nil {
			return res, err
		}
		isSparse = r.opts.isSparse(in.log, &times)
	}
	read = &countingReader{r: whole}
	if in, err = r.newInput(read); err != nil {
		return res, headerError(err, read.failure())
	}
	in.times = times.Timeline(r.opts.gaps)
	in.isSparse = isSparse
	return r.replayInput(name, in, read, size, bar)
}

// replayInput replays an input that reads a file of the given size, and adds the verdict.
func (r *runner) replayInput(
	name string, in *input, read *countingReader, size int64, bar *progress,
) (res result, err error) {
	secrets := r.keyLogs.store()
	defer secrets.Close()
	if in.capture != nil {
		in.capture.KeyLog(func(lines []byte) {
			in.batch.Flush() // The keys must not apply to earlier packets.
			secrets.Add(lines)
		})
	}
	cfg := r.cfg
	cfg.Secrets = secrets
	month, err := r.startForecast(&cfg, in, bar)
	if err != nil {
		return res, err
	}
	defer month.Close()
	cfg.Progress = func() { bar.at(replaying, in.progress(read.offset), size) }
	var out *rebuiltFile
	if r.opts.out != "" {
		if out, err = createRebuilt(r.opts.out); err != nil {
			return res, err
		}
		defer out.discard()
		cfg.Rebuilt = out.write
	}
	replayed, err := replay.New(cfg)
	if err != nil {
		return res, err
	}
	_, _, err = replayed.Run(in)
	report := replayed.Report(name, err)
	report.Secrets = secretsOf(secrets)
	res = r.describe(in, report)
	if err := read.failure(); err != nil {
		report.Damage = ""
		return res, fmt.Errorf("reading stopped after packet %d: %w", in.records, err)
	}
	if report.Error == "" && out != nil {
		if err := out.close(); err != nil {
			return res, err
		}
	}
	return r.conclude(res, month, bar)
}

// panicError describes a recovered panic. in is nil if the file header had not been read yet.
func panicError(in *input, recovered any) error {
	at := "the file header"
	if in != nil {
		at = fmt.Sprintf("packet %d", in.records)
	}
	return fmt.Errorf("internal error at %s: %s; please report it and include this capture",
		at, display.OneLine(fmt.Sprint(recovered)))
}

// open opens a file and returns its size, or -1 if the size is unknown. Only a named file must be closed.
func (r *runner) open(name string) (io.Reader, int64, error) {
	if name == stdinName {
		return r.stdin, -1, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, fmt.Errorf("cannot be opened: %w", errors.Unwrap(err)) // The caller adds the file name.
	}
	info, err := f.Stat()
	switch {
	case err != nil:
		f.Close()
		return nil, 0, err
	case info.IsDir():
		f.Close()
		return nil, 0, fmt.Errorf("is a directory; expected %s", captureFile)
	case info.Mode().IsRegular():
		return f, info.Size(), nil
	}
	return f, -1, nil
}

const captureFile = "a pcap or pcapng capture, or a message log: JSON, CSV, or the output of nats sub or of mosquitto_sub -v with --rate"

// headerError explains why a capture's header could not be read.
func headerError(err, reading error) error {
	var link *pcap.LinkTypeError
	switch {
	case reading != nil:
		return fmt.Errorf("cannot be read: %w", reading)
	case errors.As(err, &link), errors.Is(err, pcap.ErrLargeWindow):
		return err
	case errors.Is(err, pcap.ErrFormat):
		return fmt.Errorf("%w; expected %s", err, captureFile)
	}
	return fmt.Errorf("%w; expected a whole capture", err)
}

// A countingReader counts the bytes that are read. It keeps its first error, so that an I/O error is not mistaken for
// a damaged capture, and repeats it.
type countingReader struct {
	r      io.Reader
	err    error
	offset int64
}

// Read implements io.Reader.
func (c *countingReader) Read(p []byte) (n int, err error) {
	if c.err == nil {
		n, c.err = c.r.Read(p)
	}
	c.offset += int64(n)
	return n, c.err
}

// failure returns the error that has ended the reading early, if any.
func (c *countingReader) failure() error {
	if errors.Is(c.err, io.EOF) {
		return nil
	}
	return c.err
}

// A summary holds the totals of several reports.
type summary struct {
	files, unusable, different int
	failed                     int // failed counts the files that have not passed --check.
	replayed, identical        uint64
	bytesIn, bytesWire         uint64
}

func (s *summary) add(p result) {
	s.files++
	if p.Check != nil && !p.Check.Passed {
		s.failed++
	}
	if p.Error != "" {
		s.unusable++
	}
	if !p.Exact() {
		s.different++
	}
	s.replayed += p.Packets - p.Skipped
	s.identical += p.Identical
	s.bytesIn += p.BytesIn
	s.bytesWire += p.BytesWire
}

// exitCode returns the command's result. A packet mismatch takes precedence over an unusable file.
func (s *summary) exitCode() error {
	switch {
	case s.different > 0:
		return cli.ExitCode(cli.ExitDifferent)
	case s.unusable > 0:
		return cli.ExitCode(cli.ExitUnusable)
	case s.failed > 0:
		return cli.ExitCode(cli.ExitFailing)
	}
	return nil
}

// write writes the totals. Their bytes are those of the tables, so the brief layout leaves them out.
func (s *summary) write(w io.Writer, l layout) {
	fmt.Fprintf(w, "\n%s: %s of %s packets came out identical",
		display.Count(uint64(s.files), "file"), display.Number(s.identical), display.Number(s.replayed))
	if l == full {
		in := float64(s.bytesIn)
		link := float64(s.bytesWire)
		fmt.Fprintf(w, "; %s without sheaf, %s with sheaf, %s",
			display.Size(in), display.Size(link), display.Ratio(in, link))
	}
	fmt.Fprintln(w)
	if s.unusable > 0 {
		fmt.Fprintf(w, "%s could not be used\n", display.Count(uint64(s.unusable), "file"))
	}
	if s.different > 0 {
		fmt.Fprintf(w, "in %s packets came out DIFFERENT\n", display.Count(uint64(s.different), "file"))
	}
}
