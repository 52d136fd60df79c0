// Package twins compares a site whose broker the hub has adopted with an equal site that has no gateway. Both have
// the same real clients, and go through the same events at the same time.
//
//	devices ------ adopted ~~~~~~~~~~~+       +---- hub
//	10.1.0.0/24    198.51.100.2       |       |     192.0.2.2
//	                                  +- isp -+
//	devices ------ control ~~~~~~~~~~~+       +---- broker, with mosquitto
//	10.1.0.0/24    198.18.0.2                       203.0.113.10
//
// Both routers masquerade, and their firewalls drop what they do not know. Each has a link of its own with delay, loss
// and a rate limit, and the isp drops private source addresses. The devices have a will, and use TLS, which the
// adopted site ends with the hub's signatures.
//
// A test takes these steps:
//
//  1. [New] builds the network, and enrols the adopted site.
//  2. [Lab.Adopt] adopts the broker, and [Lab.StartDevices] connects the clients at both sites.
//  3. [Lab.Compare] runs an event, such as [Lab.Gap], and returns the [Outcome] for each site.
//
// # Running the tests
//
// Adoption must leave no device worse off. The tests compare the two sites' logins, wills, lost messages, silence and
// bills, and log these figures. make check runs only TestTwins itself, which takes the slim build, with TLS that ends
// at the site, through the commonest events. To add an event, pass it to Compare, and tell WantNoWorse how many
// connections it may reset.
//
// # Limitations
//
//   - The network has only IPv4, and one hub.
//   - The two links lose different packets, so silence and the bill differ a little even without a gateway.
package twins
