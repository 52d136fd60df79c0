// Package deployment sets up a hub and a site in the lab with only sheaf init, invite, join and set.
//
// A [Setup] holds the choices that a user makes, such as where the broker runs, and a fault that
// sheaf doctor must find. A [CloudBroker] is a mock of a managed broker.
package deployment
