package deployment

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

	"sheaf/internal/testbed/lab"
	"sheaf/internal/testbed/lab/userhost"
	"sheaf/netstack/certtest"
)

const (
	cloudName = "broker.example.com"
	cloudALPN = "x-amzn-mqtt-ca"
)

// A CloudBroker is a mock of a managed broker. It checks each client strictly, and passes it on to a
// mosquitto. It requires SNI, ALPN on port 443, and a password or a registered certificate. It hangs
// up on a bridge's protocol extension, on a topic that starts with "$", and on UNSUBSCRIBE.
type CloudBroker struct {
	host    *userhost.Host
	port    string
	CA      *certtest.CA
	backend *lab.Process
	// wantsCertificate means that clients log in with a certificate instead of a password.
	wantsCertificate bool

	mu sync.Mutex
	// policies maps each registered certificate to the prefix of the client IDs that it may use.
	policies map[string]string
}

// StartCloudBroker starts the mock on a host. Clients log in with either a certificate or a password.
func StartCloudBroker(h *userhost.Host, port string, wantsCertificate bool) *CloudBroker {
	t := h.Lab.T
	b := &CloudBroker{host: h, port: port, CA: certtest.NewCA(t, "public CA"), wantsCertificate: wantsCertificate, policies: map[string]string{}}
	b.backend = h.Start(`printf 'user root\nallow_anonymous true\nset_tcp_nodelay true\nlistener 1883\n' >/run/broker.conf && exec mosquitto -c /run/broker.conf`)
	b.backend.AwaitOutput("running")
	cfg := &tls.Config{Certificates: []tls.Certificate{b.CA.Issue(t, certtest.Leaf{Hosts: []string{cloudName}})}, NextProtos: []string{cloudALPN}}
	if wantsCertificate {
		cfg.ClientAuth = tls.RequireAnyClientCert
	}
	var listener net.Listener
	h.Lab.OrFatal(h.Inside(func() (err error) {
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

// Application returns how a program in the cloud reaches the broker, without the checks.
func (b *CloudBroker) Application() userhost.BrokerAccess {
	return userhost.BrokerAccess{Host: b.host, From: "127.0.0.1", Broker: "127.0.0.1:1883"}
}

// PublishTo makes a host resolve the broker's name to an address, and trust its CA as a public one.
func (b *CloudBroker) PublishTo(h *userhost.Host, address string) {
	h.Sh(fmt.Sprintf("echo %s %s >>/etc/hosts && install -D %s /etc/ssl/certs/cloud.pem", address, cloudName, b.writeCA()))
}

func (b *CloudBroker) writeCA() (path string) {
	path = filepath.Join(b.host.Lab.Dir, "cloud-ca.crt")
	certtest.WriteFile(b.host.Lab.T, path, certtest.PEM("CERTIFICATE", b.CA.Certificate.Raw))
	return path
}

// A CloudIdentity is a device's certificate, and the paths of its files.
type CloudIdentity struct {
	pair             tls.Certificate
	Certificate, Key string
}

func (id CloudIdentity) inviteFlags() string {
	return " --certificate " + id.Certificate + " --key " + id.Key
}

// Register issues a certificate for the client IDs with a prefix. As at AWS, all have the same common name.
func (b *CloudBroker) Register(prefix string) (id CloudIdentity) {
	l := b.host.Lab
	id.pair = b.CA.Issue(l.T, certtest.Leaf{Name: "AWS IoT Certificate", Until: time.Now().AddDate(1, 0, 0)})
	id.Certificate, id.Key = certtest.Write(l.T, l.Dir, prefix, id.pair)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.policies[string(id.pair.Certificate[0])] = prefix
	return id
}

func (b *CloudBroker) serve(client *tls.Conn) {
	defer client.Close()
	backend, err := b.host.Dial(netip.MustParseAddr("127.0.0.1"))(b.host.Lab.T.Context(), "tcp", "127.0.0.1:1883")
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

func (b *CloudBroker) permits(state tls.ConnectionState, p packets.ControlPacket) bool {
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

func (b *CloudBroker) authenticates(chain []*x509.Certificate, p *packets.ConnectPacket) bool {
	if !b.wantsCertificate {
		return string(p.Password) == userhost.BrokerPassword
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	prefix, ok := b.policies[string(chain[0].Raw)]
	return ok && strings.HasPrefix(p.ClientIdentifier, prefix)
}
