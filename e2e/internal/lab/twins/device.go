//go:build linux

package twins

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/vishvananda/netlink"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/mqttclient"
)

const (
	// Devices is the number of clients at each site that stay connected.
	Devices = len(clients)

	readingInterval = time.Second
	keepalive       = time.Minute
	// meterTimeout is how long a meter stays awake for its acknowledgement.
	meterTimeout = 30 * time.Second
)

// clients lists the devices of each site.
var clients = [...]struct {
	name  string
	start func(*device)
}{
	{"paho-qos0", func(d *device) { d.startPaho(0, true) }},
	{"paho-qos1", func(d *device) { d.startPaho(1, true) }},
	{"paho-session", func(d *device) { d.startPaho(1, false) }},
	{"mosquitto-pub", (*device).startMosquittoPub},
	{"mosquitto-sub", (*device).startMosquittoSub},
}

// A device is a client with an address of its own, which reconnects as its library does.
type device struct {
	id      string
	node    *lab.Node
	address netip.Addr
	broker  *Broker
	flows   []*flow
}

// StartDevices starts the clients at both sites, and waits until the messages of each one arrive.
func (l *Lab) StartDevices() {
	l.T.Helper()
	for i, client := range clients {
		for _, s := range l.sites() {
			d := l.newDevice(s, client.name, lab.AddressAfter(meterAddress, 1+i))
			client.start(d)
			s.devices = append(s.devices, d)
		}
	}
	l.AwaitDevices()
}

func (l *Lab) newDevice(s *Site, name string, address netip.Addr) *device {
	return &device{id: s.router.Name + "-" + name, node: s.lan, address: address, broker: l.Broker}
}

// addReadings adds the flow from the device to the application.
func (d *device) addReadings(qos byte) *flow {
	f := &flow{
		name:       "the readings of " + d.id,
		sent:       new(journal),
		arrived:    d.broker.arrived.of(readingTopic + d.id),
		atMostOnce: qos == 0,
	}
	if qos > 0 {
		f.acknowledged = new(journal)
	}
	d.flows = append(d.flows, f)
	return f
}

// addCommands adds the flow from the application to the device.
func (d *device) addCommands() *flow {
	f := &flow{name: "the commands for " + d.id, sent: &d.broker.commands, arrived: new(journal)}
	d.flows = append(d.flows, f)
	return f
}

func reading(i int) string {
	return fmt.Sprintf(`%d {"temperature":%.1f,"humidity":%d,"battery":%.2f,"state":"ok"}`,
		i, 20+float64(i*7%31)/10, 40+i*3%11, 3.3-float64(i)/1e4)
}

// startPaho runs Paho for Go, which takes commands, and publishes while it is connected.
func (d *device) startPaho(qos byte, cleanSession bool) {
	readings := d.addReadings(qos)
	commands := d.addCommands()
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := d.node.Dial(d.address)(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, &tls.Config{
			RootCAs:    d.broker.ca.Pool(),
			ServerName: brokerAddress.Addr().String(),
		}), nil
	}
	o := mqttclient.Options("tcp://"+brokerAddress.String(), dial, d.id).SetProtocolVersion(4).
		SetCleanSession(cleanSession)
	o.SetKeepAlive(keepalive).SetPingTimeout(keepalive/2).SetWill(willTopic+d.id, "offline", 1, false)
	o.SetAutoReconnect(true).SetMaxReconnectInterval(4 * time.Second).SetConnectRetry(true).
		SetConnectRetryInterval(time.Second)
	o.SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) {
		commands.arrived.add(numberOf(string(m.Payload())))
	})
	o.SetOnConnectHandler(func(c mqtt.Client) { c.Subscribe(commandTopic, 1, nil) })
	c := mqtt.NewClient(o)
	t := d.node.Lab.T
	c.Connect()
	t.Cleanup(func() { c.Disconnect(0) })
	repeat(t, readingInterval, func(i int) {
		if !c.IsConnectionOpen() {
			return
		}
		readings.sent.add(i)
		token := c.Publish(readingTopic+d.id, qos, false, reading(i))
		go func() {
			if qos > 0 && mqttclient.Await(t.Context(), token) == nil {
				readings.acknowledged.add(i)
			}
		}()
	})
}

// mosquitto returns the command line of one of libmosquitto's programs.
func (d *device) mosquitto(program string, args ...string) *exec.Cmd {
	return d.node.Command("stdbuf", append([]string{
		"-oL", program, "-h", brokerAddress.Addr().String(), "-p",
		fmt.Sprint(brokerAddress.Port()), "-A", d.address.String(),
		"--cafile", d.broker.authority, "-i", d.id, "-k", fmt.Sprint(keepalive.Seconds()),
		"--will-topic", willTopic + d.id, "--will-payload", "offline",
	}, args...)...)
}

// startMosquittoPub publishes at QoS 0 from its first login on, also while the program is disconnected, but not during
// its TCP handshake.
func (d *device) startMosquittoPub() {
	l := d.node.Lab
	readings := d.addReadings(0)
	cmd := d.mosquitto("mosquitto_pub", "-l", "-t", readingTopic+d.id)
	lines, err := cmd.StdinPipe()
	l.OrFatal(err)
	lab.Launch(l.T, d.id, cmd)
	hasLoggedIn := false
	repeat(l.T, readingInterval, func(i int) {
		// Losses count from the first reading that arrives. A reading from before the first login would wait in the pipe
		// and arrive, so the readings that are left out during a slow first TCP handshake would count as lost.
		hasLoggedIn = hasLoggedIn || len(d.broker.sourcesOf(d.id)) > 0
		if !hasLoggedIn {
			return
		}

		readings.sent.add(i)
		// During the TCP handshake, libmosquitto would queue the PUBLISH before its CONNECT, and the broker would hang
		// up. Two such attempts in a row look like a device that needs a costlier way. The reading is lost either way.
		if !d.isDialing() {
			fmt.Fprintln(lines, reading(i)) // If the program has exited, the readings count as lost.
		}
	})
}

// isDialing reports whether the device waits for the answer to a SYN.
func (d *device) isDialing() bool {
	var sockets []*netlink.Socket
	// The namespace is gone once the test has ended, and then has no sockets.
	_ = d.node.Inside(func() (err error) {
		sockets, err = netlink.SocketDiagTCP(syscall.AF_INET)
		return err
	})
	return slices.ContainsFunc(sockets, func(s *netlink.Socket) bool {
		return s.State == netlink.TCP_SYN_SENT && s.ID.Source.Equal(d.address.AsSlice())
	})
}

// startMosquittoSub takes commands with a clean session.
func (d *device) startMosquittoSub() {
	l := d.node.Lab
	commands := d.addCommands()
	r, w, err := os.Pipe()
	l.OrFatal(err)
	defer w.Close()
	cmd := d.mosquitto("mosquitto_sub", "-q", "1", "-t", commandTopic)
	cmd.Stdout = w
	lab.Launch(l.T, d.id, cmd)
	go func() {
		defer r.Close()
		for lines := bufio.NewScanner(r); lines.Scan(); {
			commands.arrived.add(numberOf(lines.Text()))
		}
	}()
}

// WakeMeters runs mosquitto_pub once at each site, as a meter does that sleeps between its readings. The test fails
// unless each reading is acknowledged at this one attempt, and arrives exactly once.
func (l *Lab) WakeMeters() {
	l.T.Helper()
	var meters sync.WaitGroup
	for _, s := range l.sites() {
		d := l.newDevice(s, "meter", meterAddress)
		began := time.Now()
		meters.Go(func() {
			out, err := lab.RunFor(d.mosquitto("mosquitto_pub", "-q", "1", "-t", readingTopic+d.id, "-m", reading(1)),
				meterTimeout)
			l.T.Logf("%s was awake for %v", d.id, time.Since(began).Round(100*time.Millisecond))
			if err != nil {
				l.T.Errorf("the meter %s has failed to report: %v: %s", d.id, err, out)
				return
			}
			copies := func() int { return len(l.Broker.arrived.of(readingTopic + d.id).since(began)) }
			lab.Poll(time.Now().Add(lab.HangGuard), 50*time.Millisecond, func() bool { return copies() > 0 })
			if n := copies(); n != 1 {
				l.T.Errorf("the reading of %s has arrived %d times", d.id, n)
			}
		})
	}
	meters.Wait()
}
