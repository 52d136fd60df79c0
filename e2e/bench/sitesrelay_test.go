//go:build linux

package bench

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
)

// relayProtocol is WebSocket without MQTT: an application's own JSON messages, which a small server relays.
var relayProtocol = &siteProtocol{name: "json-ws", title: "JSON over WebSocket", port: 8443, idleLimit: idleProtocolLimit, startBroker: startRelay, connect: connectRelay}

// A relayMessage is the content of one text frame. The relay confirms a subscription by echoing it, and
// does not acknowledge a publication.
type relayMessage struct {
	Type  string          `json:"type"`
	Topic string          `json:"topic"`
	Data  json.RawMessage `json:"data,omitempty"`
}

// These are the types of a relayMessage.
const (
	relaySubscribe = "subscribe"
	relayPublish   = "publish"
)

// A relayConn is either end of a connection to the relay.
type relayConn struct {
	*websocket.Conn
	sendMu sync.Mutex // sendMu serialises calls to send, because the library allows only one writer.
}

func (c *relayConn) send(m relayMessage) error {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	return c.WriteJSON(m)
}

// A relayServer passes each publication to the connections that have subscribed to its topic. It answers
// pings, and sends none.
type relayServer struct {
	mu      sync.Mutex
	filters map[*relayConn][]string
}

// startRelay serves on the hub, from the test's own process.
func startRelay(l *deployment.Lab, chain lab.Chain, port uint16) {
	certificate, err := tls.LoadX509KeyPair(chain.Certificate, chain.Key)
	l.OrFatal(err)
	secure := &tls.Config{Certificates: []tls.Certificate{certificate}}
	server := &http.Server{
		Handler: &relayServer{filters: map[*relayConn][]string{}},
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			// Go turns TCP keepalives on, which would inflate the bill without sheaf.
			_ = conn.(*tls.Conn).NetConn().(*net.TCPConn).SetKeepAlive(false)
			return ctx
		},
	}
	listener := l.Hub.Listen(netip.AddrPortFrom(netip.IPv4Unspecified(), port))
	go server.Serve(tls.NewListener(listener, secure)) // It returns when the lab closes the listener.
}

func (s *relayServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	socket, err := new(websocket.Upgrader).Upgrade(w, r, nil)
	if err != nil {
		return // Upgrade has answered with the error.
	}
	conn := &relayConn{Conn: socket}
	defer s.remove(conn)

	// A failed send needs no handling here, because the client reports its lost connection.
	for {
		var m relayMessage
		if conn.ReadJSON(&m) != nil {
			return
		}
		switch m.Type {
		case relaySubscribe:
			s.add(conn, m.Topic)
			_ = conn.send(m)
		case relayPublish:
			for _, subscriber := range s.subscribers(m.Topic) {
				_ = subscriber.send(m)
			}
		}
	}
}

func (s *relayServer) add(conn *relayConn, filter string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.filters[conn] = append(s.filters[conn], filter)
}

func (s *relayServer) remove(conn *relayConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.filters, conn)
	conn.Close()
}

// subscribers returns the connections with a filter that matches a topic. The only wildcard is a final #.
func (s *relayServer) subscribers(topic string) []*relayConn {
	matches := func(filter string) bool {
		prefix, isWildcard := strings.CutSuffix(filter, "#")
		return filter == topic || isWildcard && strings.HasPrefix(topic, prefix)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Keys(s.filters)), func(conn *relayConn) bool {
		return !slices.ContainsFunc(s.filters[conn], matches)
	})
}

// A relayClient sends a WebSocket ping once per keepalive, and gives up after two keepalives without a pong.
type relayClient struct {
	login      siteLogin
	conn       *relayConn
	subscribed chan struct{}
	closed     chan struct{}
}

func connectRelay(l siteLogin) (siteClient, error) {
	// Connect adds TLS, so the library must not.
	dialer := websocket.Dialer{NetDial: func(_, _ string) (net.Conn, error) { return l.Connect() }, HandshakeTimeout: lab.HangGuard}
	socket, _, err := dialer.Dial("ws://"+l.Broker.String()+"/", nil)
	if err != nil {
		return nil, err
	}
	c := &relayClient{login: l, conn: &relayConn{Conn: socket}, subscribed: make(chan struct{}, 1), closed: make(chan struct{})}
	go c.ping()
	go func() {
		err := c.receive()
		select {
		case <-c.closed:
		default:
			l.Lost(err)
		}
	}()
	return c, nil
}

func (c *relayClient) ping() {
	for ticks := time.Tick(c.login.keepalive); ; {
		select {
		case <-ticks:
			_ = c.conn.WriteControl(websocket.PingMessage, nil, time.Time{}) // The missing pong reports a failure.
		case <-c.closed:
			return
		}
	}
}

// receive handles messages until the connection fails.
func (c *relayClient) receive() error {
	awaitPong := func(string) error { return c.conn.SetReadDeadline(time.Now().Add(2 * c.login.keepalive)) }
	c.conn.SetPongHandler(awaitPong)
	if err := awaitPong(""); err != nil {
		return err
	}
	for {
		var m relayMessage
		if err := c.conn.ReadJSON(&m); err != nil {
			return err
		}
		switch m.Type {
		case relaySubscribe:
			c.subscribed <- struct{}{}
		case relayPublish:
			c.login.arrived(m.Data, m.Topic)
		}
	}
}

// publish needs a body that is compact JSON.
func (c *relayClient) publish(topic string, _ byte, body []byte) func() error {
	err := c.conn.send(relayMessage{Type: relayPublish, Topic: topic, Data: body})
	return func() error { return err }
}

func (c *relayClient) subscribe(filter string, _ byte) error {
	if err := c.conn.send(relayMessage{Type: relaySubscribe, Topic: filter}); err != nil {
		return err
	}
	select {
	case <-c.subscribed:
		return nil
	case <-time.After(lab.HangGuard):
		return errors.New("the relay did not confirm the subscription")
	}
}

func (c *relayClient) close() {
	close(c.closed)
	c.conn.Close()
}
