//go:build linux

package tun

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
	wgtun "golang.zx2c4.com/wireguard/tun"

	"sheaf/internal/base/linksize"
	"sheaf/internal/base/prefixtable"
	"sheaf/netstack/internal/packet"
)

const (
	tunDriver     = "/dev/net/tun"
	tunName       = "sheaf%d" // The kernel fills in the first free number.
	minMTU        = 576       // Below this many bytes, even DNS replies need fragments.
	vnetHeader    = 10        // bytes, struct virtio_net_hdr
	queueLength   = 4096      // packets
	addrGenNone   = 1         // IN6_ADDR_GEN_MODE_NONE
	noLink        = -1        // No route has this interface index.
	maxNameLength = unix.IFNAMSIZ - 1
)

// An Interface is a layer 3 network interface. It is safe for concurrent use.
type Interface struct {
	name      string
	mtu       int
	offload   bool
	addresses []netip.Prefix
	fallback  uint32
	metric    uint32
	standby   bool
	device    wgtun.Device
	link      netlink.Link
	index     int               // index identifies link. It is noLink until the interface exists.
	handle    *netlink.Handle   // It stays in the network namespace in which Open ran.
	events    *nl.NetlinkSocket // Keep reads changes from it.
	failed    chan struct{}     // failed asks Keep to finish a change that the kernel refused.

	closing atomic.Bool
	routing sync.Mutex // routing guards this group, fallback and the use of handle.
	routes  map[netip.Prefix]routeState
	// neighbours holds the routes of AddNeighbour.
	neighbours []route
	// locals holds the addresses of AddLocalAddress.
	locals  []netip.Addr
	held    map[netip.Prefix]bool // The prefixes given to Refuse keep a fallback route even if they are not added.
	kernel  *routeSocket
	host    hostRoutes
	exempt  exemptions
	bypass  bypass
	pinErr  error // pinErr is the result of the last update of the pins.
	closed  bool
	steered map[netip.AddrPort]steered
	steers  map[int]bool // steers marks the address families in which CanSteer has succeeded.
	// spared has the clients that Spare has exempted from a server that is not steered yet.
	spared map[netip.AddrPort][]netip.AddrPort
	// blocks is nil until Block has been called.
	blocks Blocks
	// steeringRoutes holds the routes of the steering table. It is nil until a server has been steered.
	steeringRoutes map[netip.Prefix]route
	kept           kept

	policy policyWatch

	reading sync.Mutex // reading guards reader.
	reader  *tunReader

	writers chan *tunWriter // writers holds the idle ones, one for each core.
	writing sync.Mutex      // writing guards staged and run.
	staged  [][]byte        // staged holds copies of packets, with headroom for the virtio header.
	run     [][]byte        // run lists the staged packets in use, because device.Write may reorder them.

	joined, refused atomic.Uint64
}

// Open creates the interface in the network namespace of the calling thread, assigns its addresses
// and brings it up. On failure it leaves nothing behind. If the cause is known, the error
// wraps a sentinel of this package or an *OverlapError.
func Open(cfg Config) (*Interface, error) {
	t, err := newInterface(&cfg)
	if err != nil {
		return nil, err
	}
	if err := t.open(&cfg); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// newInterface completes cfg and opens the netlink sockets. It changes nothing on the host.
func newInterface(cfg *Config) (*Interface, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}

	t := &Interface{
		mtu:       cfg.MTU,
		offload:   cfg.Offload,
		addresses: slices.Clone(cfg.Addresses),
		fallback:  cfg.Fallback,
		metric:    cfg.Metric,
		standby:   cfg.Standby,
		index:     noLink,
		failed:    make(chan struct{}, 1),
		routes:    make(map[netip.Prefix]routeState),
		held:      make(map[netip.Prefix]bool),
		steers:    make(map[int]bool),
		steered:   make(map[netip.AddrPort]steered),
		spared:    make(map[netip.AddrPort][]netip.AddrPort),
		exempt:    exemptions{dormant: new(prefixtable.Table[[]Exemption]), stale: make(chan struct{}, 1)},
	}

	var errs [6]error
	t.handle, errs[0] = netlink.NewHandle(unix.NETLINK_ROUTE)
	t.events, errs[1] = subscribe(append(netlinkGroups, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE)...)
	t.kernel, errs[2] = openRouteSocket()
	t.host.events, errs[3] = openRouteSocket(netlinkGroups...)
	t.bypass.kernel, errs[4] = openRouteSocket()
	errs[5] = t.policy.open()
	if err := cmp.Or(errs[:]...); err != nil {
		t.Close()
		if errors.Is(err, errSubscription) {
			return nil, errSandboxed(err)
		}
		return nil, fmt.Errorf("TUN interface: %w", err)
	}

	t.host.kernel = t.kernel
	t.host.includes = t.isHostRoute
	t.kernel.hideFrom(t.events.GetFd())
	t.kernel.hideFrom(t.host.events.fd)
	return t, nil
}

// check applies the defaults and validates the configuration.
func (cfg *Config) check() error {
	if cfg.Name == "" {
		cfg.Name = tunName
	} else if len(cfg.Name) > maxNameLength || cfg.Name == "." ||
		cfg.Name == ".." || strings.ContainsAny(cfg.Name, "/%: \t\n\x00") {
		return fmt.Errorf("TUN interface %q: %w: use at most %d letters and digits", cfg.Name, ErrName, maxNameLength)
	}

	if cfg.MTU == 0 {
		cfg.MTU = linksize.DefaultMTU
	}

	least := minMTU
	why := ""
	for i, a := range cfg.Addresses {
		isUsable := a.IsValid() && !a.Addr().Is4In6() && a.Addr().Zone() == "" &&
			!a.Addr().IsUnspecified() && !a.Addr().IsMulticast() && !a.Addr().IsLoopback()
		if !isUsable {
			return fmt.Errorf(
				"TUN interface: address %s: %w: specify a host address with a prefix length, such as 10.99.0.1/24",
				a, ErrAddress)
		}
		if slices.Contains(cfg.Addresses[:i], a) {
			return fmt.Errorf("TUN interface: address %s is listed twice: %w: remove one", a, ErrAddress)
		}
		if a.Addr().Is6() {
			least = packet.MinMTU6
			why = ", as IPv6 requires"
		}
	}

	if cfg.MTU < least || cfg.MTU > packet.MaxSize {
		return fmt.Errorf("TUN interface: MTU %d: %w: use %d to %d bytes%s",
			cfg.MTU, ErrMTU, least, packet.MaxSize, why)
	}
	return nil
}

func (t *Interface) open(cfg *Config) error {
	isKept := t.findKept(cfg)
	if err := t.checkHost(cfg.Name); err != nil {
		return err
	}

	var fd int
	var err error
	if isKept {
		fd, err = duplicate(cfg.Kept)
	} else {
		fd, err = openDriver(cfg.Name, cfg.Offload)
	}
	if err != nil {
		return err
	}
	// Link events are not needed here. Reads fail anyway if the interface is removed.
	if t.device, t.name, err = wgtun.CreateUnmonitoredTUNFromFD(fd); err != nil {
		return fmt.Errorf("TUN interface %s: %w", cfg.Name, err)
	}

	conn, err := t.device.File().SyscallConn()
	if err != nil {
		return fmt.Errorf("TUN interface %s: %w", t.name, err)
	}
	t.reader = newTUNReader(conn, t.offload)
	t.writers = make(chan *tunWriter, runtime.GOMAXPROCS(0))
	for range cap(t.writers) {
		t.writers <- newTUNWriter(conn, t.offload)
	}

	if t.link, err = t.handle.LinkByName(t.name); err != nil {
		return fmt.Errorf("TUN interface %s: %w", t.name, err)
	}
	t.index = t.link.Attrs().Index
	t.bypass.table = bypassTables + uint32(t.index)

	if err := t.handle.LinkSetAlias(t.link, tunnelAlias); err != nil {
		return fmt.Errorf("TUN interface %s: setting its alias: %w", t.name, err)
	}
	if err := t.handle.LinkSetMTU(t.link, t.mtu); err != nil {
		return fmt.Errorf("TUN interface %s: MTU %d: %w", t.name, t.mtu, err)
	}
	// The default queue of 500 packets overflows when a bulk transfer starts, and the kernel then drops pub-sub
	// messages too. Traffic classes get separate queues only after the gateway has read them.
	_ = t.handle.LinkSetTxQLen(t.link, queueLength)
	// A link-local address would only send router solicitations through the tunnel. The call fails
	// harmlessly on a host without IPv6.
	_ = t.handle.LinkSetIP6AddrGenMode(t.link, addrGenNone)
	// The tunnel carries no multicast. DDS and other protocols would choose it over unicast
	// if the interface had the flag.
	if err := t.handle.LinkSetMulticastOff(t.link); err != nil {
		return fmt.Errorf("TUN interface %s: turning multicast off: %w", t.name, err)
	}

	if isKept {
		return t.takeOver()
	}

	// The first IPv4 address becomes the source of the host's connections, and a program such as dhcpcd may add its
	// own as soon as the interface is up. IPv6 does not prefer the first address, and needs the link for its subnet route.
	if err := t.addAddresses(netip.Addr.Is4); err != nil {
		return err
	}
	if err := t.handle.LinkSetUp(t.link); err != nil {
		return fmt.Errorf("TUN interface %s: setting it up: %w", t.name, err)
	}
	return t.addAddresses(netip.Addr.Is6)
}

// openDriver creates the interface and returns its file descriptor. wireguard's CreateTUN leaks
// the descriptor on failure and cannot turn offloads off.
func openDriver(name string, offload bool) (int, error) {
	fd, err := openClone()
	if err != nil {
		return 0, err
	}

	ifreq, err := unix.NewIfreq(name)
	if err == nil {
		flags := uint16(unix.IFF_TUN | unix.IFF_NO_PI)
		if offload {
			flags |= unix.IFF_VNET_HDR
		}
		ifreq.SetUint16(flags)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, ifreq)
	}
	if err == nil {
		return fd, nil
	}

	unix.Close(fd)
	switch err {
	case unix.EPERM, unix.EACCES:
		return 0, errNotPermitted("TUN interface "+name, err)
	case unix.EBUSY, unix.EEXIST:
		return 0, errNameInUse(name)
	}
	return 0, fmt.Errorf("TUN interface %s: %w", name, err)
}

// openClone opens the driver without creating an interface.
func openClone() (int, error) {
	fd, err := unix.Open(tunDriver, unix.O_RDWR|unix.O_CLOEXEC, 0)
	switch {
	case err == unix.ENOENT || err == unix.ENODEV || err == unix.ENXIO:
		return 0, fmt.Errorf("%s: %w (%w): load the module with `modprobe tun`, or pass the device into the container",
			tunDriver, ErrNoTUN, err)
	case err == unix.EACCES || err == unix.EPERM:
		return 0, errNotPermitted(tunDriver, err)
	case err != nil:
		return 0, fmt.Errorf("%s: %w", tunDriver, err)
	}
	return fd, nil
}

func errNotPermitted(what string, err error) error {
	return fmt.Errorf(
		"%s: %w (%w): run as root or with CAP_NET_ADMIN, or use [[forward]] and [terminate], which need neither",
		what, ErrPermission, err)
}

func errSandboxed(err error) error {
	return fmt.Errorf(
		"%w that sheaf can use: %w, as under gVisor: use userspace mode, which docs/rootless.md sets up",
		ErrNoTUN, err)
}

func errNameInUse(name string) error {
	return fmt.Errorf(
		"TUN interface %s: %w: choose another name, stop the program that holds it, or remove it with `ip link del %s`",
		name, ErrInUse, name)
}

// Name returns the name that the kernel assigned.
func (t *Interface) Name() string { return t.name }

// BatchSize implements engine.Port.
func (t *Interface) BatchSize() int { return tunBatch }

// Stats returns the counters so far.
func (t *Interface) Stats() Stats {
	return Stats{
		Joined:  t.joined.Load(),
		Refused: t.refused.Load(),
		Unsplit: t.reader.unsplit.Load(),
	}
}

// Read implements engine.Port. It returns all queued packets, up to a batch, without
// allocating.
func (t *Interface) Read(bufs [][]byte, sizes []int) (int, error) {
	n, _, err := t.ReadWhole(bufs, sizes, nil)
	return n, err
}

// hasEnded reports whether a write has failed because the interface has stopped working.
func (t *Interface) hasEnded(err error) bool {
	return t.closing.Load() || errors.Is(err, os.ErrClosed) || errors.Is(err, unix.EBADFD)
}

// ended returns the error for an interface that has stopped working. It distinguishes Close from removal by
// another program, which wireguard reports in the same way.
func (t *Interface) ended(err error) error {
	if t.closing.Load() {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}
	return fmt.Errorf("TUN interface %s: %w (%v): restart the gateway to recreate it", t.name, ErrGone, err)
}

// Write implements engine.Port. It allocates only for errors.
func (t *Interface) Write(packets [][]byte) error {
	writer := <-t.writers
	defer func() { t.writers <- writer }()

	var first error
	for at := 0; at < len(packets); {
		n := 1
		if t.offload {
			n = splittable(packets[at:min(len(packets), at+tunBatch)])
		}

		var err error
		if n > 1 {
			err = t.writeJoined(packets[at : at+n])
		} else {
			err = writer.write(packets[at])
		}

		switch {
		case err == nil:
		case t.hasEnded(err):
			return t.ended(err)
		default: // The interface still exists, so the rest of the batch is written.
			t.refused.Add(uint64(n))
			if first == nil {
				first = fmt.Errorf("TUN interface %s: packet %d of %d, %d bytes: %w",
					t.name, at+1, len(packets), len(packets[at]), err)
			}
		}
		at += n
	}
	return first
}

// writeJoined writes packets that splittable has accepted. Each copy has headroom for the
// virtio header, and the first has room for the others to be appended.
func (t *Interface) writeJoined(packets [][]byte) error {
	t.writing.Lock()
	defer t.writing.Unlock()

	t.run = t.run[:0]
	for i, p := range packets {
		if i == len(t.staged) {
			size := vnetHeader + t.mtu
			if i == 0 {
				size = 2*vnetHeader + packet.MaxSize
			}
			t.staged = append(t.staged, make([]byte, size))
		}
		if len(t.staged[i]) < vnetHeader+len(p) {
			t.staged[i] = make([]byte, vnetHeader+len(p))
		}

		copy(t.staged[i][vnetHeader:], p)
		t.run = append(t.run, t.staged[i][:vnetHeader+len(p)])
	}

	t.joined.Add(uint64(len(packets)))
	_, err := t.device.Write(t.run, vnetHeader)
	return err
}

// Close removes the interface with its addresses and routes, except the fallback routes and their pins. It
// unblocks Read and may be called more than once.
func (t *Interface) Close() error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return nil
	}

	// Close also cleans up after a failed Open, so any socket may be missing.
	if t.events != nil {
		t.events.Close()
	}

	// The kernel does not remove policy rules together with the interface. The pins of the fallback routes stay, and so
	// do their exceptions for the tunnel's own packets, which the next gateway needs too.
	t.closing.Store(true)
	t.leavePins()
	t.exempt.listeners = nil
	t.exempt.covered = nil
	t.updateBypass()
	if t.steeringRoutes != nil || len(t.kept.steeringRules) > 0 {
		_ = ruleSet{owns: t.ownsSteeringRule}.update(t.kernel) // A rule that stays is harmless, and the next start removes it.
	}
	if len(t.blocks) > 0 {
		_ = t.applyBlocks() // This parks the blocks, which also work where they are.
	}

	return t.release()
}

// release closes the remaining sockets and the interface's descriptor. The caller holds the routing lock.
func (t *Interface) release() error {
	t.closed = true
	clear(t.routes)

	if t.handle != nil {
		t.handle.Close()
	}
	t.kernel.close()
	t.bypass.kernel.close()
	t.host.events.close()
	t.policy.close()

	if t.device == nil {
		return nil
	}
	// The device is not persistent: the kernel unregisters it while it closes the
	// last descriptor, and the close waits for that.
	if err := t.device.Close(); err != nil {
		return fmt.Errorf("TUN interface %s: %w", t.name, err)
	}
	return nil
}
