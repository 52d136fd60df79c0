// Package tls tests how gateways handle TLS: decryption with key logs, termination, session
// resumption and TLS to the broker. Package sheaf/e2e says how to run the tests.
//
// Each test creates its own CA and certificates, and keeps its key logs in /dev/shm. A broker that
// uses OpenSSL writes the key log through the library in tools/keylog/preload. With other brokers,
// the clients write it.
package tls
