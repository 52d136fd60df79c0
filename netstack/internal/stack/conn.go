package stack

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/netip"
	"os"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"

	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/system"
)

// keepalive is how long a connection of the stack is silent before it asks
// whether the other side is still there. Hosts ask for themselves more often
// where it matters to them, and each question crosses the WAN.
const keepalive = 10 * time.Minute

// A conn is a TCP connection of the stack. It does what gonet.TCPConn does,
// and tells a reset from other errors, sends one, and holds no buffer while it
// waits.
type conn struct {
	ep      tcpip.Endpoint
	queue   *waiter.Queue
	account *account

	readEntry, writeEntry waiter.Entry
	readable, writable    chan struct{} // capacity 1

	reader bytes.Reader  // for send
	broken chan struct{} // closed by abort

	ending  sync.Mutex // guards aborted and closed
	aborted bool
	closed  bool
}

func newConn(ep tcpip.Endpoint, queue *waiter.Queue, a *account) *conn {
	c := &conn{ep: ep, queue: queue, account: a, broken: make(chan struct{})}
	c.readEntry, c.readable = waiter.NewChannelEntry(waiter.ReadableEvents)
	c.writeEntry, c.writable = waiter.NewChannelEntry(waiter.WritableEvents)
	queue.EventRegister(&c.readEntry)
	queue.EventRegister(&c.writeEntry)
	ep.SocketOptions().SetKeepAlive(true)
	idle := tcpip.KeepaliveIdleOption(keepalive)
	ep.SetSockOpt(&idle)
	return c
}

// Dial implements relay.DialFunc. The source need not be an address of the stack. If it is not
// valid, the stack chooses one.
func (s *Stack) Dial(ctx context.Context, source, to netip.AddrPort) (relay.Stream, error) {
	if source.IsValid() && !s.Owns(source.Addr()) {
		s.useForeignAddresses()
		s.dialsForeign.Store(true)
	}
	a := s.accounts.open()
	if a == nil {
		return nil, budget.ErrFull
	}
	queue := new(waiter.Queue)
	ep, terr := s.stack.NewEndpoint(tcp.ProtocolNumber, networkProtocol(to.Addr()), queue)
	if terr != nil {
		a.close()
		return nil, stackError(terr)
	}
	c := newConn(ep, queue, a)
	ep.SocketOptions().SetReceiveBufferSize(min(firstBuffer, s.memory.ReceiveBuffer()), false)
	if source.IsValid() {
		ep.SocketOptions().SetReuseAddress(source.Port() != 0) // One port may connect to several servers.
		terr = ep.Bind(fullAddress(source))
	}
	if terr == nil {
		terr = ep.Connect(fullAddress(to))
	}
	if _, started := terr.(*tcpip.ErrConnectStarted); started {
		local, _ := ep.GetLocalAddress() // of TCP it does not fail
		a.watch(flow{addrPort(local.Addr, local.Port), to})
		select {
		case <-c.writable:
			terr = ep.LastError()
		case <-ctx.Done():
			c.Reset()
			c.Close()
			return nil, context.Cause(ctx)
		}
	}
	if terr != nil {
		c.Close()
		return nil, stackError(terr)
	}
	a.attach(ep)
	return c, nil
}

// TryRead reads what has come, at most as much as b takes. The error is relay.ErrWouldBlock where
// nothing has, and io.EOF where nothing more will.
func (c *conn) TryRead(b []byte) (int, error) {
	w := tcpip.SliceWriter(b)
	res, err := c.ep.Read(&w, tcpip.ReadOptions{})
	switch err.(type) {
	case nil:
		c.ep.ModerateRecvBuf(res.Count)
		c.account.consumed()
		return res.Count, nil
	case *tcpip.ErrWouldBlock:
		return 0, relay.ErrWouldBlock
	case *tcpip.ErrClosedForReceive:
		return 0, io.EOF
	}
	return 0, stackError(err)
}

// WaitRead waits until it is worth reading again.
func (c *conn) WaitRead() error {
	select {
	case <-c.readable:
		return nil
	case <-c.broken:
		return os.ErrClosed
	}
}

func (c *conn) Send(b []byte) error {
	for !c.account.writable() {
		select {
		case <-c.writable:
		case <-c.broken:
			return os.ErrClosed
		}
	}
	c.reader.Reset(b)
	n, err := c.ep.Write(&c.reader, tcpip.WriteOptions{})
	c.reader.Reset(nil) // or a connection that waits would keep its last chunk alive
	if err != nil {
		return stackError(err)
	}
	if n > 0 {
		c.account.wrote(n)
	}
	return nil
}

func (c *conn) CloseWrite() error {
	if err := c.ep.Shutdown(tcpip.ShutdownWrite); err != nil {
		return stackError(err)
	}
	return nil
}

func (c *conn) Reset() {
	c.ending.Lock()
	defer c.ending.Unlock()
	if c.aborted || c.closed {
		return
	}
	c.aborted = true
	close(c.broken)
	c.ep.Abort()
}

func (c *conn) Close() {
	c.ending.Lock()
	defer c.ending.Unlock()
	c.closed = true
	c.queue.EventUnregister(&c.readEntry)
	c.queue.EventUnregister(&c.writeEntry)
	c.ep.Close()
	c.account.close()
}

// stackError gives a gVisor error the name that it has on the host.
func stackError(err tcpip.Error) error {
	switch err.(type) {
	case *tcpip.ErrConnectionRefused:
		return system.ECONNREFUSED
	case *tcpip.ErrConnectionReset, *tcpip.ErrConnectionAborted, *tcpip.ErrAborted:
		return system.ECONNRESET
	case *tcpip.ErrTimeout:
		return system.ETIMEDOUT
	case *tcpip.ErrHostUnreachable:
		return system.EHOSTUNREACH
	case *tcpip.ErrNetworkUnreachable:
		return system.ENETUNREACH
	case *tcpip.ErrNoPortAvailable:
		return system.EADDRNOTAVAIL
	}
	return fmt.Errorf("stack: %s", err)
}
