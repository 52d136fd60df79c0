package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/netstack/certtest"
)

const (
	cloudName = "broker.example.com"
	cloudALPN = "x-amzn-mqtt-ca"
)

// A cloudBroker is a mock of a managed broker. It checks each client strictly, and passes it on to a
// mosquitto. It requires SNI, ALPN on port 443, and a password or a registered certificate. It hangs
// up on a bridge's protocol extension, on a topic that starts with "$", and on UNSUBSCRIBE.
type cloudBroker struct {
	host    *freshHost
	port    string
	ca      *certtest.CA
	backend *process
	// wantsCertificate means that clients log in with a certificate instead of a password.
	wantsCertificate bool

	mu sync.Mutex
	// policies maps each registered certificate to the prefix of the client IDs that it may use.
	policies map[string]string
}

func startCloudBroker(h *freshHost, port string, wantsCertificate bool) *cloudBroker {
	t := h.lab.t
	b := &cloudBroker{host: h, port: port, ca: certtest.NewCA(t, "public CA"), wantsCertificate: wantsCertificate, policies: map[string]string{}}
	b.backend = h.begin(`printf 'user root\nallow_anonymous true\nset_tcp_nodelay true\nlistener 1883\n' >/run/broker.conf && exec mosquitto -c /run/broker.conf`)
	h.await(b.backend, "running")
	cfg := &tls.Config{Certificates: []tls.Certificate{b.ca.Issue(t, certtest.Leaf{Hosts: []string{cloudName}})}, NextProtos: []string{cloudALPN}}
	if wantsCertificate {
		cfg.ClientAuth = tls.RequireAnyClientCert
	}
	var listener net.Listener
	h.lab.orFatal(h.inside(func() (err error) {
		listener, err = (&net.ListenConfig{KeepAlive: -1}).Listen(t.Context(), "tcp", ":"+port)
		return err
	}))
	t.Cleanup(func() { listener.Close() })
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go b.serve(tls.Server(c, cfg))
		}
	}()
	return b
}

// application returns how a program in the cloud reaches the broker, without the checks.
func (b *cloudBroker) application() brokerAccess {
	return brokerAccess{host: b.host, from: "127.0.0.1", broker: "127.0.0.1:1883"}
}

// publishTo makes a host resolve the broker's name to an address, and trust its CA as a public one.
func (b *cloudBroker) publishTo(h *freshHost, address string) {
	h.sh(fmt.Sprintf("echo %s %s >>/etc/hosts && install -D %s /etc/ssl/certs/cloud.pem", address, cloudName, b.writeCA()))
}

func (b *cloudBroker) writeCA() (path string) {
	path = filepath.Join(b.host.lab.dir, "cloud-ca.crt")
	certtest.WriteFile(b.host.lab.t, path, certtest.PEM("CERTIFICATE", b.ca.Certificate.Raw))
	return path
}

// A cloudIdentity is a device's certificate, and the paths of its files.
type cloudIdentity struct {
	pair             tls.Certificate
	certificate, key string
}

func (id cloudIdentity) inviteFlags() string {
	return " --certificate " + id.certificate + " --key " + id.key
}

// register issues a certificate for the client IDs with a prefix. As at AWS, all have the same common name.
func (b *cloudBroker) register(prefix string) (id cloudIdentity) {
	l := b.host.lab
	id.pair = b.ca.Issue(l.t, certtest.Leaf{Name: "AWS IoT Certificate", Until: time.Now().AddDate(1, 0, 0)})
	id.certificate, id.key = certtest.Write(l.t, l.dir, prefix, id.pair)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.policies[string(id.pair.Certificate[0])] = prefix
	return id
}

func (b *cloudBroker) serve(client *tls.Conn) {
	defer client.Close()
	backend, err := b.host.dial(netip.MustParseAddr("127.0.0.1"))(b.host.lab.t.Context(), "tcp", "127.0.0.1:1883")
	if err != nil {
		return
	}
	defer backend.Close()
	go func() {
		defer client.Close()
		_, _ = io.Copy(client, backend)
	}()
	for {
		p, err := packets.ReadPacket(client)
		if err != nil || !b.permits(client.ConnectionState(), p) || p.Write(backend) != nil {
			return
		}
	}
}

func (b *cloudBroker) permits(state tls.ConnectionState, p packets.ControlPacket) bool {
	switch p := p.(type) {
	case *packets.ConnectPacket:
		addressed := state.ServerName == cloudName && (b.port != "443" || state.NegotiatedProtocol == cloudALPN)
		standard := p.ProtocolVersion == 4 && !strings.HasPrefix(p.WillTopic, "$")
		return addressed && standard && b.authenticates(state.PeerCertificates, p)
	case *packets.PublishPacket:
		return !strings.HasPrefix(p.TopicName, "$")
	case *packets.UnsubscribePacket:
		return false
	}
	return true
}

func (b *cloudBroker) authenticates(chain []*x509.Certificate, p *packets.ConnectPacket) bool {
	if !b.wantsCertificate {
		return string(p.Password) == brokerPassword
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	prefix, ok := b.policies[string(chain[0].Raw)]
	return ok && strings.HasPrefix(p.ClientIdentifier, prefix)
}
