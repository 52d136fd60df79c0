//go:build linux

package deployment

import "sheaf/e2e/internal/lab/userhost"

// These are the choices that make up an ordinary set-up.
type (
	BrokerPlace string
	BrokerPort  string
	ClientPlace string
	IPVersion   string
	SiteBuild   string
	Traffic     string
)

const (
	BrokerOnHub    BrokerPlace = "hub"    // init has --broker PORT.
	BrokerOnHost   BrokerPlace = "host"   // init has --broker ADDR:PORT.
	BrokerInSubnet BrokerPlace = "subnet" // init has --subnet, and set names any other port.
	// init has --broker mqtts://NAME. Devices that get commands have a password, and those that send
	// readings share their site's identity. Those with TLS have one each, and their site joins with --tls.
	BrokerInCloud BrokerPlace = "cloud"
	// The devices dial the hub's public address, as they did before sheaf, and set adopts it.
	// For TLS, it gets the certificate.
	BrokerAdopted BrokerPlace = "adopted"

	StandardPort BrokerPort = "standard"
	OtherPort    BrokerPort = "other"

	ClientsOnGateway ClientPlace = "gateway"
	ClientsInLAN     ClientPlace = "lan"
	ClientsMapped    ClientPlace = "mapped"

	OverIPv4 IPVersion = "ipv4"
	OverIPv6 IPVersion = "ipv6"

	FullBuild SiteBuild = "full"
	SlimBuild SiteBuild = "slim"

	SendsReadings Traffic = "readings" // Devices publish at QoS 1.
	GetsCommands  Traffic = "commands" // Devices subscribe.
	// Devices publish over TLS, which sheaf decrypts from the start only for BrokerInCloud and BrokerAdopted.
	SendsOverTLS Traffic = "tls"
)

// A Setup is made only with init, invite, join and set.
type Setup struct {
	Broker  BrokerPlace
	Port    BrokerPort
	Clients ClientPlace
	IP      IPVersion
	Build   SiteBuild
	Traffic Traffic
	// BreakBroker makes the broker fail a device, checks that both doctors object, and repairs it.
	BreakBroker func(*Lab)
	// InjectFault breaks one thing. It returns the host whose doctor must object, and a pattern for the finding.
	InjectFault func(*Lab) (*userhost.Host, string)
}

// Choices returns the name of each choice.
func (s Setup) Choices() []string {
	return []string{
		string(s.Broker), string(s.Port), string(s.Clients), string(s.IP), string(s.Build), string(s.Traffic),
	}
}

// SampledSetups is how many of Setups run in CI.
const SampledSetups = 5

// Setups covers every pair of choices.
var Setups = []Setup{
	{BrokerOnHub, OtherPort, ClientsInLAN, OverIPv4, SlimBuild, SendsReadings, refuseLogin, closeReflectorPort},
	{BrokerOnHost, StandardPort, ClientsMapped, OverIPv6, FullBuild, SendsReadings, denyTopic, stopBroker},
	{BrokerInSubnet, OtherPort, ClientsMapped, OverIPv4, FullBuild, GetsCommands, hangBroker, dropAtBroker},
	{BrokerInCloud, StandardPort, ClientsMapped, OverIPv4, FullBuild, SendsOverTLS, publishForbidden, borrowIdentity},
	{BrokerAdopted, StandardPort, ClientsMapped, OverIPv4, FullBuild, SendsOverTLS, refuseLogin, giveBack},
	{BrokerAdopted, OtherPort, ClientsInLAN, OverIPv6, SlimBuild, SendsReadings, misuseTLS, useUnknownLAN},
	{BrokerAdopted, StandardPort, ClientsOnGateway, OverIPv4, FullBuild, GetsCommands, fillBroker, giveBack},
	{
		BrokerInCloud, StandardPort, ClientsOnGateway, OverIPv4,
		SlimBuild, SendsReadings, publishForbidden, removeIdentity,
	},
	{BrokerInCloud, OtherPort, ClientsInLAN, OverIPv6, FullBuild, GetsCommands, refuseLogin, moveCloud},
	{
		BrokerInSubnet, StandardPort, ClientsOnGateway, OverIPv4,
		SlimBuild, SendsReadings, shareIdentifier, stopHubForwarding,
	},
	{BrokerOnHub, StandardPort, ClientsOnGateway, OverIPv6, FullBuild, GetsCommands, denyTopic, useForbiddenPort},
	{BrokerOnHost, OtherPort, ClientsInLAN, OverIPv6, SlimBuild, GetsCommands, withholdAcks, closeForwardChain},
	{BrokerOnHub, StandardPort, ClientsMapped, OverIPv4, SlimBuild, SendsOverTLS, misuseTLS, stopSiteForwarding},
	{BrokerOnHost, OtherPort, ClientsOnGateway, OverIPv4, FullBuild, SendsOverTLS, hangBroker, useUninvitedAddress},
	{BrokerInSubnet, StandardPort, ClientsInLAN, OverIPv6, FullBuild, SendsOverTLS, misuseTLS, stopBroker},
}

// TerminatesAtSite reports whether the site joins with --tls.
func (s Setup) TerminatesAtSite() bool {
	return s.Broker == BrokerInCloud && s.Traffic == SendsOverTLS
}

// StaysEncrypted reports whether the messages cross the tunnel in TLS records that sheaf cannot decrypt.
func (s Setup) StaysEncrypted() bool {
	return s.Traffic == SendsOverTLS && s.Broker != BrokerInCloud && s.Broker != BrokerAdopted
}
