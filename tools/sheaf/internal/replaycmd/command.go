// Package replaycmd implements "sheaf replay": its flags, its inputs, and its text and HTML
// reports. Package sheaf/tools/replay does the measuring.
package replaycmd

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/aggregate"
	"sheaf/engine/wire"
	"sheaf/parsers"
	"sheaf/parsers/builtin"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/cli"
)

// The most that the options take.
const (
	maxWait     = time.Hour
	maxOverhead = 1 << 16
	maxLevel    = 22
)

// options are the options of `sheaf replay`, as given.
type options struct {
	linkOptions
	json                   bool
	compare                bool
	html, live             string
	out                    string
	events                 int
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
}

func New() *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "replay {FILE... | --live IFACE}",
		Short: "Run captures through two gateways in memory: what it would save",
		Long: `Replay runs captures through two gateways in memory, compares every packet that
comes out with the one that went in, byte for byte, and shows what would have
crossed the link. Of files, it needs no root and opens no socket.

A FILE is a pcap or pcapng capture, plain, gzipped or zstd; - is standard input. Each
file gets gateways of its own, which know nothing at its start.

--live listens to an interface in place of files, until ^C. It carries and sends
nothing, and needs Linux and CAP_NET_RAW.

--html also writes one page that needs no network: before and after by direction,
protocol, event and device, bytes and waits with windows from 0 to 100 ms, where the
rest goes, a timeline. Each window is a replay, so it takes eight times as long.

"On the link" is IP bytes between gateways that are connected: frames in thin
datagrams or on the stream, the carrier's acknowledgements and its keepalives. With
--price or --budget it is told as money too, and as a month of the same. "A
message" divides by the messages about an event, or with content where no event can
be told: not by acknowledgements, pings and the like, though their bytes count.

TLS is opened where the secrets of its connections are known, from their ClientHello
on: those that a pcapng capture brings in Decryption Secrets Blocks, and those in a
key log (SSLKEYLOGFILE) that --keylog names.

What a capture of all interfaces has more than once counts once.

--guests has a table of the virtual machines behind a gateway, by name: how much of
each went in and crossed the link, and shared frames with others. The bytes of a
frame are shared out among its packets by their sizes.

--compare shows what the same packets would take at the same moments: plain,
with header compression alone (a model after ROHC, and kind to it), and in one
zstd stream a direction, flushed with each frame.

Exit codes: 0, every packet that could be read came out identical, also from a
damaged capture; 1, one did not; 2, the command line or a file could not be used.`,
		Example: `  sheaf replay monday.pcap.gz
  sheaf replay --window 20ms --ack-wait 100ms --compare monday.pcap
  sheaf replay --profile metered --price "4 EUR/GB" --budget "500 MB/month" monday.pcap
  sheaf replay --html report.html --price "4 EUR/GB" monday.pcap
  sheaf replay --live eth1 --html report.html
  tcpdump -i eth1 -w - tcp port 1884 | sheaf replay --protocol mqtt@1884 -
  sheaf replay --keylog /run/keys/broker monday.pcap
  sheaf replay --json *.pcap | jq '.bytes_in / .bytes_wire'`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case o.live != "" && len(args) > 0:
				return cli.UsageError(cmd, errors.New("--live listens in place of captures: expected no FILE beside it"))
			case o.live != "" || len(args) > 0:
			case o.html != "":
				return cli.UsageError(cmd, errors.New("no capture given: --html names the page to write, as in --html report.html monday.pcap"))
			default:
				return cli.UsageError(cmd, errors.New("no capture given: expected FILE..., or - for standard input"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.inherit(cmd.Flags().Changed); err != nil {
				return cli.UsageError(cmd, err)
			}
			r, err := newRunner(&o, args)
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			r.stdin, r.stdout, r.stderr = cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()
			if o.live != "" {
				args = []string{o.live}
			}
			return r.run(args)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.BoolVar(&o.json, "json", false, "print one JSON object a file, each on a line")
	f.StringVar(&o.html, "html", "", "also write the report to `FILE` as a page with charts")
	f.StringVar(&o.live, "live", "", "listen to the interface `IFACE`, or to any, until interrupted")
	f.BoolVar(&o.compare, "compare", false, "compare with header compression and zstd streams; takes longer")
	f.StringVar(&o.out, "out", "", "write the rebuilt packets to `FILE` as pcap, at the times they left; gzipped if it ends in .gz")
	f.IntVar(&o.events, "events", 20, "rows of events, of guests and of devices in their tables")
	f.DurationVar(&o.window, "window", 5*time.Millisecond, "how long a message may wait for others like it; 0: not at all")
	f.DurationVar(&o.quiet, "quiet", time.Millisecond, "a burst ends when nothing came for so long; 0: at once")
	f.DurationVar(&o.ackWait, "ack-wait", 100*time.Millisecond, "how long an acknowledgement may wait to ride along; 0: not at all")
	f.DurationVar(&o.pingWait, "ping-wait", 100*time.Millisecond, "how long a protocol's keepalive may wait for company; 0: not at all")
	o.addFlags(cmd)
	f.StringVar(&o.broker, "broker", "", "which end is the broker, `ADDR[:PORT]` (default: by protocol and port)")
	f.StringArrayVar(&o.protocols, "protocol", nil, "a port's protocol, `NAME@PORT`, such as mqtt@1884; opaque@PORT leaves its messages alone; can be given again")
	f.StringArrayVar(&o.keyLogs, "keylog", nil, "a `FILE` with secrets of the captures' TLS connections, in NSS's format; can be given again")
	f.StringArrayVar(&o.guests, "guests", nil, "name the guests of this gateway's configuration `FILE`, or of what \"sheaf port list --json\" printed; can be given again")
	f.StringSliceVar(&o.similarity, "similarity", nil, "what makes messages comparable: `LIST` of event, name, length, content; or none (default: all)")
	f.StringVar(&o.compress, "compress", "3", "zstd `LEVEL` for what is left, 1 to 22; or off")
	f.StringSliceVar(&o.isolate, "isolate", nil, "whose messages are not compared with those of others: `LIST` of prefixes; or flows")
	f.IntVar(&o.pad, "pad", 0, "pad frames to a multiple of `BYTES`, a power of two up to 1024")
	return cmd
}

// config checks the options and makes them a configuration.
func (o *options) config() (replay.Config, error) {
	cfg := replay.Config{Overhead: o.overhead, Compare: o.compare, Survey: o.html != ""}
	var err error
	if cfg.Lane, err = o.lane(); err != nil {
		return cfg, err
	}
	if cfg.Link, err = o.link(); err != nil {
		return cfg, err
	}
	if o.events < 0 {
		return cfg, fmt.Errorf("--events %d: expected 0 or more rows", o.events)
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
	cfg := aggregate.Config{Registry: builtin.Registry(), Pad: o.pad, Metered: o.gateway.Profile == engine.ProfileMetered}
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
	for _, s := range o.protocols {
		b, err := parsers.ParseBinding(s)
		if err == nil {
			err = cfg.Registry.Bind(b)
		}
		if err != nil {
			return cfg, fmt.Errorf("--protocol: %w", err)
		}
	}
	var err error
	if cfg.Similarity, err = aggregate.ParseSimilarity(o.similarity); err != nil {
		return cfg, fmt.Errorf("--similarity: %w", err)
	}
	if cfg.Isolation, err = aggregate.ParseIsolation(o.isolate); err != nil {
		return cfg, fmt.Errorf("--isolate: %w", err)
	}
	if err := wire.CheckPad(o.pad); err != nil {
		return cfg, fmt.Errorf("--pad: %w", err)
	}
	cfg.Compression, err = parseLevel(o.compress)
	return cfg, err
}

// orOff turns "none", which is 0 here, into what it is in an aggregate.Config.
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
