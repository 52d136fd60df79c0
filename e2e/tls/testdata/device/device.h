// The device's TLS library implements the tls_ functions. Every function ends the program if it fails.

#include <stddef.h>

struct options {
	const char *name;  // the server's name
	unsigned char *ca; // the root certificate in DER
	size_t ca_size;
	size_t buffer;       // the most application data in one record that the device can hold
	const char *version; // "1.2" or "1.3"
};

// tls_connect performs a handshake. It offers the session of the previous one, and returns whether that was resumed.
int tls_connect(const struct options *o);
void tls_write(const unsigned char *b, size_t size);
size_t tls_read(unsigned char *b, size_t size);
void tls_close(void);

// These are for the library. They return the number of bytes, which is never zero.
size_t net_write(const unsigned char *b, size_t size);
size_t net_read(unsigned char *b, size_t size);
_Noreturn void fail(const char *what, long code);
