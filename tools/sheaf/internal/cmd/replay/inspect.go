//go:build !slim

package replay

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"sheaf/engine/aggregate"
	"sheaf/parsers"
	"sheaf/parsers/coap"
	"sheaf/tools/internal/framedesc"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/cli"
)

// NewInspect returns the inspect subcommand.
func NewInspect() *cobra.Command {
	var (
		in     inspector
		files  []string
		topics []string
		play   player
	)
	cmd := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Show the frames that a packet capture or message log becomes",
		Long: `Run a capture through two gateways in memory, as replay does, and list the frames that
cross the link in packet mode. Each line has a frame's time and direction, its packets,
their bytes before and after, and the reason why it was sent. The sizes do not include
the headers, ACKs and keepalives of the transport, which replay counts.

--frame opens one frame. Its packets are in groups, and for each group it shows what is
sent once, the list of addresses, and the differences between the packets. The costs
are measured while the frame is decoded, and add up to its size. The first and the last
packet of each group are shown layer by layer, and --json has all of them. Packets have
their numbers in the capture, as in Wireshark, and --packet opens the frame of one.

Costs have fractions, because the coder spends much less than a bit on a value that it
has predicted. These are the parts:

  shared fields  the kind of header and the TCP flags; TLS session keys travel here too
  sent once      one message, or the part of it that is in these packets; "similar by"
                 says how the encoder found the earlier message
  address list   the flows that get the message; a known flow costs far less than a new one
  differences    the fields that each packet has for itself; a field is "as predicted" if
                 it costs less than one bit for the whole group
  packets        the numbers of the group's packets; for a message log, they count the
                 packets that replay makes from it
  first packet, last packet
                 the rebuilt packets, which cost nothing more
  framing, head, padding
                 the parts that belong to no group
  rounding       the bits that complete the last byte; negative if the final bits are
                 zeros, which are not sent

--topic lists only the frames that carry a topic, and explains what its messages cost:
their bodies, their headers and their share of the link's packets. Subscribers that get a
message at the same time share its body. The sum is the figure in replay's table of topics,
and leaves out the hosts' acknowledgements, which have no topic. --topic takes the filters
of the key urgent, or a topic as replay prints it. CoAP's notifications carry no path, so
a path does not select them. Give their token instead, which replay prints as their topic.
In an opened frame, --topic hides the other groups.

FILE is anything that replay takes: a pcap or pcapng capture or a message log,
optionally compressed with gzip or zstd. Use - for standard input. The output shows the
bodies of published messages, and those inside TLS if the session keys are known. Logins
and unrecognised bytes might hold a password, so only --all-bytes shows them.

The exit code is 0 if the frames were shown, 1 if a packet was not rebuilt exactly, and
2 if the command line or the file is invalid, or there is no such frame or packet.`,
		Example: `  sheaf inspect monday.pcap.gz
  sheaf inspect --frame 12 monday.pcap.gz
  sheaf inspect --packet 777 monday.pcap.gz
  sheaf inspect --topic 'plant/+/temp' --profile metered monday.pcap.gz
  sheaf inspect --json monday.pcap.gz | jq 'select(.bytes_frame > 1000) | .frame'`,
		Args: func(cmd *cobra.Command, args []string) (err error) {
			if files, err = cli.ExpandPatterns(args); err != nil {
				return err
			}
			if len(files) != 1 {
				return cli.UsageError(cmd,
					fmt.Errorf("expected one capture or message log, or - for standard input, and got %d", len(files)))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cmd.Flags().Changed("frame") && in.Open == 0 {
				return cli.UsageError(cmd, errors.New("--frame 0: frames are numbered from 1"))
			}
			if cmd.Flags().Changed("packet") && in.OpenPacket < 1 {
				return cli.UsageError(cmd, fmt.Errorf("--packet %d: packets are numbered from 1", in.OpenPacket))
			}
			if in.Open != 0 && in.OpenPacket != 0 {
				return cli.UsageError(cmd,
					errors.New("--frame and --packet each open a frame, so give only one of them"))
			}
			if in.topics, err = newTopicFilter(topics); err != nil {
				return cli.UsageError(cmd, fmt.Errorf("--topic %w", err))
			}
			in.stdout, in.stderr = cmd.OutOrStdout(), cmd.ErrOrStderr()
			return in.run(play, files[0])
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.Uint64Var(&in.Open, "frame", 0, "open the frame with this `NUMBER` in the list")
	f.IntVar(&in.OpenPacket, "packet", 0, "open the frame of the packet with this `NUMBER` in the capture")
	f.StringArrayVar(&topics, "topic", nil,
		"list the frames and explain the cost of this `TOPIC`, which may have wildcards; repeatable")
	f.BoolVar(&in.AllBytes, "all-bytes", false,
		"also show logins and unrecognised bytes, which may hold passwords, and whole bodies")
	f.BoolVar(&in.json, "json", false, "print one line of JSON per frame")
	play = newPlayer(cmd)
	f.Lookup("profile").Usage = "profile `NAME` for --window, --ack-wait and --ping-wait: default or metered"
	return cmd
}

// An inspector is one run of "sheaf inspect". It prints each frame as soon as that has been decoded.
type inspector struct {
	framedesc.Describer
	topics         topicFilter
	json           bool
	stdout, stderr io.Writer

	all      totals
	shown    uint64 // shown counts the frames that were printed.
	cost     topicCost
	pathless uint64 // pathless counts the notifications of CoAP that --topic has not selected.
	packets  uint64 // packets counts the input's packets, with the skipped ones. Finish sets it.
	out      bytes.Buffer
}

// errOpened ends the replay once the frame of --frame or --packet has been printed.
var errOpened = errors.New("the frame has been opened")

func (in *inspector) run(play player, file string) error {
	err := play(file, in)
	switch name := display.Escape(file); {
	case errors.Is(err, errOpened):
		return nil
	case err != nil:
		return err
	case in.Open != 0:
		return fmt.Errorf("--frame %d: %s becomes only %s", in.Open, name, display.Count(in.all.frames, "frame"))
	case uint64(in.OpenPacket) > in.packets:
		return fmt.Errorf("--packet %d: %s has only %s", in.OpenPacket, name, display.Count(in.packets, "packet"))
	case in.OpenPacket != 0:
		return fmt.Errorf("--packet %d: this packet of %s was skipped, so it is in no frame", in.OpenPacket, name)
	case in.all.frames == 0:
		cli.PrintError(in.stderr, fmt.Errorf("%s: there are no frames, because no packet could be replayed", name))
	case in.shown == 0:
		cli.PrintError(in.stderr, fmt.Errorf("%s: no frame has the topic %s", name, in.topics))
	case in.json:
	case in.topics.isSet():
		in.cost.write(&in.out, in.shown, in.all.frames)
	default:
		in.all.write(&in.out)
	}
	if in.pathless > 0 {
		cli.PrintError(in.stderr,
			fmt.Errorf("--topic has left out %s: those carry no path, so give their token as replay prints it",
				display.Count(in.pathless, "CoAP notification")))
	}
	return in.flush()
}

// Start implements viewer.
func (in *inspector) Start(registry *parsers.Registry) { in.Registry = registry }

// Flushed implements viewer.
func (in *inspector) Flushed(at time.Duration, d replay.Direction, why aggregate.Reason) error {
	f := in.Describe(at, d, why)
	in.all.add(f)
	if in.topics.isSet() {
		in.cost.add(f, d, in.topics)
		in.countPathless(f)
	}
	isOpened := f.Number == in.Open
	isListed := in.Open == 0 && in.OpenPacket == 0 && in.topics.selectsFrame(f)
	if !isOpened && !isListed {
		return nil
	}
	if err := in.write(f); err != nil {
		return err
	}
	in.shown++
	if isOpened {
		return errOpened
	}
	return nil
}

// Finish implements viewer.
func (in *inspector) Finish(p *replay.Report) {
	in.packets = p.Packets
	in.cost.shareLink(p)
}

func (in *inspector) countPathless(f *framedesc.Frame) {
	for _, g := range f.Groups {
		for _, m := range g.Messages {
			if m.Type == coap.Notification.String() && !in.topics.selects(m) {
				in.pathless += uint64(g.Packets)
			}
		}
	}
}

func (in *inspector) write(f *framedesc.Frame) error {
	switch {
	case in.json:
		if in.Open != 0 {
			f = in.topics.narrow(*f)
		}
		encoder := json.NewEncoder(&in.out)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(f); err != nil {
			return fmt.Errorf("writing frame %d: %w", f.Number, err)
		}
	case in.Open != 0:
		frameView{topics: in.topics, packet: in.OpenPacket, allBytes: in.AllBytes}.write(&in.out, f)
	case in.shown == 0:
		writeHeading(&in.out)
		fallthrough
	default:
		writeLine(&in.out, f, in.topics)
	}
	return in.flush()
}

// flush prints the collected output in one piece, so that no character is divided.
func (in *inspector) flush() error {
	if _, err := in.out.WriteTo(in.stdout); err != nil {
		return fmt.Errorf("writing the frames: %w", err)
	}
	return nil
}
