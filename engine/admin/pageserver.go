package admin

import (
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"golang.org/x/net/netutil"

	"sheaf/engine/host/localnet"
)

// maxViewers limits the connections to the page. Further connections wait.
const maxViewers = 64

// A pageServer serves the status page, whose address and token can change while it runs. The zero
// value has the page turned off.
type pageServer struct {
	network localnet.Network

	mu     sync.Mutex
	source Reporter // source is nil until start is called.
	line   CommandLine
	socket *pageSocket // socket is nil while the page is off.
	closed bool
}

// configure moves the page to an address, or turns it off if that is empty. If it cannot listen
// there, the page returns to its previous address and token.
func (p *pageServer) configure(address, token string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.socket
	switch {
	case p.closed:
		return nil
	case old == nil:
		return p.listen(address, token)
	case old.address == address:
		old.token = token
		old.serve(p.source, p.line)
		return nil
	}
	old.close() // The new address may need the same port.
	p.socket = nil
	if err := p.listen(address, token); err != nil {
		return errors.Join(err, p.listen(old.address, old.token))
	}
	return nil
}

// listen opens the socket, unless the address is empty. The caller holds mu.
func (p *pageServer) listen(address, token string) error {
	if address == "" {
		return nil
	}
	l, err := listenTCP(p.network, "http", address)
	if err != nil {
		return err
	}
	p.socket = &pageSocket{address: address, token: token, listener: l}
	p.socket.serve(p.source, p.line)
	return nil
}

// start begins to answer requests.
func (p *pageServer) start(source Reporter, line CommandLine) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.source = source
	p.line = line
	if p.socket != nil {
		p.socket.serve(source, line)
	}
}

// close turns the page off permanently.
func (p *pageServer) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.socket != nil {
		p.socket.close()
	}
	p.socket = nil
	p.closed = true
}

// A pageSocket is the page at one address. It has its own handler, so that a request can never
// reach a handler with the token of another address.
type pageSocket struct {
	address, token string
	listener       net.Listener
	handler        atomic.Pointer[http.Handler]
	server         *http.Server // server is nil until requests are answered.
	running        sync.WaitGroup
}

// serve answers all further requests with the current token. It does nothing without a source.
func (s *pageSocket) serve(source Reporter, line CommandLine) {
	if slim || source == nil { // The constant lets the linker drop the page.
		return
	}
	s.handler.Store(new(withProbes(source, "/", pageHandler(source, s.token, line))))
	if s.server != nil {
		return
	}
	s.server = &http.Server{
		Handler:        s,
		ReadTimeout:    requestTimeout,
		WriteTimeout:   requestTimeout,
		MaxHeaderBytes: 32 << 10,
	}
	s.running.Go(func() { _ = s.server.Serve(netutil.LimitListener(s.listener, maxViewers)) })
}

func (s *pageSocket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	(*s.handler.Load()).ServeHTTP(w, r)
}

// close closes the socket and its connections.
func (s *pageSocket) close() {
	if s.server != nil {
		_ = s.server.Close()
	}
	_ = s.listener.Close() // The server may have closed it.
	s.running.Wait()
}
