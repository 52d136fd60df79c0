// Package replay implements the two subcommands that read a recording.
//
// "sheaf replay" has its flags, its inputs, and its text and HTML reports here. Package sheaf/tools/replay does the
// measuring. A first reading looks for gaps in time that would distort the forecast, by the rules in gapsurvey.go.
//
// "sheaf inspect" is in the files whose names begin with "inspect". A player reads the input and runs the gateways
// as replay does, and package sheaf/tools/internal/framedesc describes their frames.
//
// The slim build has neither inspect nor the HTML report.
package replay

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine/aggregate"
	"sheaf/engine/config"
	"sheaf/engine/wire"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/system"
	"sheaf/internal/base/usertext"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/tools/replay"
	"sheaf/tools/replay/forecast"
	"sheaf/tools/sheaf/internal/cli"
)

// These are the limits of the flags.
const (
	maxWait     = time.Hour
	maxOverhead = 1 << 16
	maxLevel    = 22
	minRate     = 0.001
	maxRate     = 10000

	maxClientKeepalive = 65535 * time.Second // MQTT 3.1.1 section 3.1.2.10
)

// options holds the flags of "sheaf replay".
type options struct {
	linkOptions
	json, check, verbose   bool
	compare, split         bool
	html, live             string
	out                    string
	events                 int
	rate                   float64
	window, quiet, ackWait time.Duration
	pingWait               time.Duration
	broker                 string
	protocols              []string
	similarity             []string
	compress               string
	isolate                []string
	pad                    int
	keyLogs                []string
	guests                 []string
	sites                  string
	clientKeepalive        time.Duration
	fields                 []string
	gaps                   gapPolicy

	layout layout
	shell  advice.Shell
	given  func(flag string) bool // given reports whether a flag is on the command line.
}

// New returns the replay subcommand.
func New() *cobra.Command { return newCommand(new(options)) }

// newCommand returns the replay subcommand, whose flags set o.
func newCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "replay {FILE... | --live IFACE}",
		Short: "Estimate the savings for a packet capture or message log",
		Long: `Run captures through two gateways in memory, verify that every packet is rebuilt byte
for byte, and report how many bytes would have crossed the link. Replaying files
needs no root privileges and opens no sockets.

The report begins with a verdict: the bytes of a month without sheaf, and after
"sheaf init --metered" or with the settings of --config. If longer windows or store
and forward would save more, it adds the better of those months, with its delay. It
is for the commands that it prints, which adopt each broker of a capture. It leaves out
the traffic that stays within the site. The traffic of --broker always counts.

The traffic within the site consists of broadcasts, traffic within one /24 or /64
subnet, and traffic between private addresses that are at most one router apart. If the
capture has no more distant broker, as in a trial on a desk, the local traffic counts,
and the verdict says so. The tables include all traffic.

The month with longer windows or store and forward is left out with --sites or -c.
It comes from further replays of all traffic, which take most of replay's time, and need
room in TMPDIR beyond 16 MB. A capture of more than 1 GB gets no such month. The table
of modes needs --split if the file has more than 50,000 packets, or consists mostly of
messages of more than about 6 kB, which gain little from a window.

Replay assumes a server's CPU: on a router's slow CPU, large messages beside other
traffic can bypass the body model and cost more bytes.

Tables follow the verdict, and their headings name their settings. On a terminal they
need --verbose, or a flag that changes them: --compare, --split, --guests or --events.

Replay assumes that all traffic crosses one link. If it comes from several sites, use
--sites to say what names a site:

  topic:2         the second level of the topic: plant-7 in site/plant-7/temp
  topic:1-2       the first two levels together
  client          the name of the client
  client:2        its first two words: plant-7 in plant-7-pump
  client-chars:4  its first four characters
  address         in a capture, the address of the client
  address/24      in a capture, the subnet of the client

FILE is a pcap or pcapng capture, optionally compressed with gzip or zstd. Use - for
standard input. Each file starts with empty compression state. A packet that was
captured on several interfaces counts once.

FILE can also be a message log: JSON or CSV with a time, a topic and a payload, an
MQTTX export, InfluxDB's line protocol, or the output of mosquitto_sub or "nats sub". In
a table without topics, each row counts as a message. A log without times needs --rate.
Retained messages are left out. The packets are synthesised, as MQTT over one connection
per client.

Notes say which records, fields and gaps in time were left out. If the input is
ambiguous, replay names the cause and gives no verdict. These flags decide then:

  --fields time=ts,topic=destination,payload=raw
                     names the fields; also date, client, qos, retain, hex and b64
  --fields time=2    names a column by its number
  --fields time=a.b  names the field b inside the JSON object a
  --fields records=a the messages are in the JSON array a
  --fields topic=    the log has no topics
  --fields payload=  each whole record is a payload
  --gaps keep        a long gap is part of the traffic
  --gaps close       it is a wrong clock or a break; similar gaps still stay

A log of more than two days is sparse if its clients would send more than 100,000 pings,
and more than ten for each message. The verdict then calculates the cost of long
silences from a sample. The tables leave out the pings and the tunnel's keepalives, and
show no months. --split replays them all.

"Without sheaf" counts the original IP packets. "With sheaf" counts the tunnel's IP
packets, including transport headers, ACKs and keepalives, but not tunnel set-up.
"Per message" divides by the messages that have a topic or a payload. The bytes of
ACKs and pings are included, but they do not count as messages. The row of a topic
includes its share of the overhead, but not the ACKs that hosts send in reply.

For a broker with TLS, the verdict includes a range for the bill after you adopt that
broker with its certificate, and with longer windows as well if they would save more.
That needs no keys, but --keylog narrows the range.

--live captures from an interface until you press Ctrl-C. It sends nothing, and
requires Linux and CAP_NET_RAW.

--html writes a self-contained report with charts. It also tries batching windows
from 0 to 100 ms, so it takes about eight times as long.

--html and --out never overwrite an input. --html replaces only an HTML page, and
--out only a capture from an earlier --out. ` +
			system.Choose("Only you can read either file.", "Both get their directory's permissions.") + `

--guests adds a table of virtual machines. The bytes of a frame are divided among
its packets in proportion to their sizes.

The table of modes predicts split mode with windows of up to 60 s at the clients'
gateway, and with the windows of --config. The other tables are for packet mode.

--compare adds the results for header compression alone (an optimistic model of
ROHC), for one zstd stream per direction, flushed with each frame, and for a model
of an unencrypted broker bridge that batches and compresses messages.

The exit code is 0 if every readable packet was rebuilt exactly, even in a damaged
capture, 1 if one was not, and 2 if the command line or a file is invalid.

--check is for CI. It prints one line for each file, and makes no forecast unless you
give --budget. The notes go to standard error. The exit code is then also 1 if a log's
records are ambiguous, if a file has nothing to replay, or if a site's month with
sheaf exceeds the budget or cannot be forecast.`,
		Example: `  sheaf replay monday.pcap.gz
  sheaf replay --sites topic:2 --price "4 EUR/GB" fleet.log
  sheaf replay --window 20ms --ack-wait 100ms --compare monday.pcap
  sheaf replay --profile metered --price "4 EUR/GB" --budget "500 MB/month" monday.pcap
  sheaf replay --html report.html --price "4 EUR/GB" monday.pcap
  sheaf replay --live eth1 --html report.html
  tcpdump -i eth1 -w - tcp port 1884 | sheaf replay --protocol mqtt@1884 -
  mosquitto_sub -t '#' -R -F %j -W 300 | sheaf replay --compare -
  sheaf replay --check --budget "500 MB/month" captures/*.pcap
  sheaf replay --json *.pcap | jq '.bytes_in / .bytes_wire'`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case o.live != "" && len(args) > 0:
				return cli.UsageError(cmd, errors.New("--live cannot be combined with a capture file"))
			case o.live != "" || len(args) > 0:
			case o.html != "":
				return cli.UsageError(cmd, errors.New(
					"no capture given: --html names the page to write, as in --html report.html monday.pcap"))
			default:
				return cli.UsageError(cmd, errors.New("no capture given: expected FILE..., or - for standard input"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			args, err := cli.ExpandPatterns(args)
			if err != nil {
				return err
			}
			r, err := newRunner(cmd, o, args)
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			defer r.keyLogs.clear()
			if err := o.checkOutputs(args, cmd.InOrStdin()); err != nil {
				return cli.UsageError(cmd, err)
			}
			o.layout = o.chooseLayout(r.stdout)
			if o.live != "" {
				args = []string{o.live}
			}
			return r.run(args)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.BoolVar(&o.json, "json", false, "print one line of JSON per file")
	f.BoolVar(&o.check, "check", false,
		"print one line per file, and fail if a packet differs, the input is empty, its records are ambiguous, or --budget is exceeded")
	f.BoolVarP(&o.verbose, "verbose", "v", false, "show the tables on a terminal too")
	f.StringVar(&o.html, "html", "", "also write an HTML report with charts to `FILE`")
	f.StringVar(&o.live, "live", "", "capture from interface `IFACE` (or \"any\") until interrupted")
	f.Var(cli.Number(&o.rate, 0), "rate", "replay a message log at `N` messages per second instead of its own times")
	f.StringArrayVar(&o.fields, "fields", nil,
		"name the fields of a message log with a `LIST` such as time=ts,topic=destination,payload=raw")
	f.Var(cli.Keyword(&o.gaps, undecidedGaps), "gaps", "`ACTION` for an unusually long gap in time: keep or close")
	f.StringVar(&o.sites, "sites", "", "give each site its own link; the `RULE` that names a site is "+forecast.Rules)
	f.Var(cli.Duration(&o.clientKeepalive, time.Minute), "client-keepalive",
		"MQTT keepalive of the clients in a message log; 0 disables their pings")
	f.BoolVar(&o.compare, "compare", false,
		"compare with header compression, zstd streams and a compressing bridge; takes longer")
	f.BoolVar(&o.split, "split", false,
		"try every window in the table of modes even with large messages or more than 50,000 packets, "+
			"and replay every ping of a sparse log; takes longer")
	f.StringVar(&o.out, "out", "",
		"write the rebuilt packets with their delivery times to the pcap `FILE`; gzipped if it ends in .gz")
	f.IntVar(&o.events, "events", 20, "maximum number of rows of topics, guests, devices and sites")
	f.Var(cli.Duration(&o.window, 5*time.Millisecond), "window",
		"maximum batching delay for a message; 0 disables batching")
	f.Var(cli.Duration(&o.quiet, time.Millisecond), "quiet", "idle time that ends a burst; 0 ends it immediately")
	f.Var(cli.Duration(&o.ackWait, 100*time.Millisecond), "ack-wait",
		"maximum batching delay for an ACK; 0 sends it immediately")
	f.Var(cli.Duration(&o.pingWait, 100*time.Millisecond), "ping-wait",
		"maximum batching delay for a protocol keepalive; 0 sends it immediately")
	o.addFlags(cmd)
	f.StringVar(&o.broker, "broker", "", "the broker's `ADDR[:PORT]` (default: detected from protocol and port)")
	f.StringArrayVar(&o.protocols, "protocol", nil,
		"assign a protocol to a port as `NAME@PORT`, such as mqtt@1884; opaque@PORT disables parsing; repeatable")
	f.StringArrayVar(&o.keyLogs, "keylog", nil,
		"read TLS session keys from `FILE` (SSLKEYLOGFILE format, at most 64 MiB); repeatable")
	f.StringArrayVar(&o.guests, "guests", nil,
		"read guest names from `FILE`, a configuration or the output of \"sheaf port list --json\" (at most 64 MiB); repeatable")
	f.StringSliceVar(&o.similarity, "similarity", nil,
		"match similar messages by this `LIST` of event, name, length and content, or none (default: all)")
	f.Var(cli.Keyword(&o.compress, "3"), "compress", "zstd `LEVEL` for the remaining bytes: 1 to 22, or off")
	f.StringSliceVar(&o.isolate, "isolate", nil,
		"compress each prefix in this `LIST` separately; \"flows\" separates every flow")
	f.Var(cli.Size(&o.pad, 0), "pad", "pad frames to a multiple of `BYTES`, a power of two up to 1024")
	return cmd
}

// config validates the flags and converts them to a replay configuration.
func (o *options) config() (replay.Config, error) {
	cfg := replay.Config{Overhead: o.overhead, Compare: o.compare, Survey: o.html != ""}
	var err error
	if cfg.Lane, err = o.lane(); err != nil {
		return cfg, err
	}
	if cfg.Link, err = o.link(); err != nil {
		return cfg, err
	}
	if cfg.Split, err = o.splitConfig(); err != nil {
		return cfg, err
	}
	if o.events < 0 {
		return cfg, fmt.Errorf("--events %d: expected 0 or more rows", o.events)
	}
	if o.rate != 0 && !(o.rate >= minRate && o.rate <= maxRate) {
		return cfg, fmt.Errorf("--rate %v: expected %v to %v messages per second", o.rate, minRate, maxRate)
	}
	if k := o.clientKeepalive; k < 0 || k > maxClientKeepalive || k%time.Second != 0 {
		return cfg, fmt.Errorf("--client-keepalive %v: expected whole seconds from 0 to %v", k, maxClientKeepalive)
	}
	if o.gaps != undecidedGaps && o.gaps != keepGaps && o.gaps != closeGaps {
		return cfg, fmt.Errorf("--gaps %q: expected keep or close", o.gaps)
	}
	if o.broker != "" {
		if cfg.Broker, err = replay.ParseEndpoint(o.broker); err != nil {
			return cfg, fmt.Errorf("--broker: %w", err)
		}
	}
	return cfg, nil
}

// lane checks the options of a lane.
func (o *options) lane() (aggregate.Config, error) {
	cfg := aggregate.Config{
		Registry: builtin.Registry(),
		Pad:      o.pad,
		Metered:  o.gateway.Profile == config.ProfileMetered,
	}
	for _, d := range [...]struct {
		flag  string
		value time.Duration
		field *time.Duration
	}{
		{"window", o.window, &cfg.Window},
		{"quiet", o.quiet, &cfg.Quiet},
		{"ack-wait", o.ackWait, &cfg.AckWait},
		{"ping-wait", o.pingWait, &cfg.PingWait},
	} {
		if d.value < 0 || d.value > maxWait {
			return cfg, fmt.Errorf("--%s %v: expected 0 to %v", d.flag, d.value, maxWait)
		}
		*d.field = orOff(d.value)
	}
	for _, s := range keywords(o.protocols) {
		b, err := parsers.ParseBinding(s)
		if err == nil {
			err = cfg.Registry.Bind(b)
		}
		if err != nil {
			return cfg, fmt.Errorf("--protocol: %w", err)
		}
	}
	var err error
	if cfg.Similarity, err = aggregate.ParseSimilarity(keywords(o.similarity)); err != nil {
		return cfg, fmt.Errorf("--similarity: %w", err)
	}
	if cfg.Isolation, err = aggregate.ParseIsolation(keywords(o.isolate)); err != nil {
		return cfg, fmt.Errorf("--isolate: %w", err)
	}
	if err := wire.CheckPad(o.pad); err != nil {
		return cfg, fmt.Errorf("--pad: %w", err)
	}
	cfg.Compression, err = parseLevel(o.compress)
	return cfg, err
}

// keywords returns the standard spelling of each entry of a list.
func keywords(list []string) []string {
	list = slices.Clone(list)
	for i, s := range list {
		list[i] = usertext.Keyword(s)
	}
	return list
}

// orOff converts a flag's 0, which means off, to the negative value that aggregate.Config expects.
func orOff(d time.Duration) time.Duration {
	if d == 0 {
		return -1
	}
	return d
}

func parseLevel(s string) (int, error) {
	if s == "off" {
		return -1, nil
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 || n > maxLevel {
		return 0, fmt.Errorf("--compress %q: expected a zstd level from 1 to %d, or off", s, maxLevel)
	}
	return n, nil
}
