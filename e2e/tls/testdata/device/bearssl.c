// BearSSL really has the small buffer, and asks for records that fit it (RFC 6066 section 4). It uses TLS 1.2, and
// resumes only by session ID.

#include <bearssl.h>
#include <string.h>

#include "device.h"

// BearSSL needs this much room around the content of a record.
enum { ROOM = BR_SSL_BUFSIZE_INPUT - 16384 };

static unsigned char buffer[BR_SSL_BUFSIZE_MONO], subject[1024];
static br_x509_decoder_context decoder; // It holds the anchor's key.
static br_x509_trust_anchor anchor;
static br_x509_minimal_context verifier;
static br_ssl_client_context client;
static br_sslio_context io;
static br_ssl_session_parameters session;

static int check(const char *what, int result) {
	if (result < 0)
		fail(what, br_ssl_engine_last_error(&client.eng));
	return result;
}

static int send_bytes(void *, const unsigned char *b, size_t size) { return net_write(b, size); }

static int receive_bytes(void *, unsigned char *b, size_t size) { return net_read(b, size); }

static void append_subject(void *, const void *b, size_t size) {
	if (anchor.dn.len + size > sizeof subject)
		fail("the CA's name is too long", anchor.dn.len + size);
	memcpy(subject + anchor.dn.len, b, size);
	anchor.dn.len += size;
}

static void configure(const struct options *o) {
	anchor = (br_x509_trust_anchor){.dn.data = subject, .flags = BR_X509_TA_CA};
	br_x509_decoder_init(&decoder, append_subject, NULL);
	br_x509_decoder_push(&decoder, o->ca, o->ca_size);
	br_x509_pkey *key = br_x509_decoder_get_pkey(&decoder);
	if (key == NULL)
		fail("CA", br_x509_decoder_last_error(&decoder));
	anchor.pkey = *key;
	br_ssl_client_init_full(&client, &verifier, &anchor, 1);
	br_ssl_engine_set_buffer(&client.eng, buffer, o->buffer + ROOM, 0);
}

int tls_connect(const struct options *o) {
	int has_connected = anchor.dn.len > 0;
	if (!has_connected)
		configure(o);
	br_ssl_client_reset(&client, o->name, has_connected);
	br_sslio_init(&io, &client.eng, receive_bytes, NULL, send_bytes, NULL);
	check("handshake", br_sslio_flush(&io));
	br_ssl_session_parameters previous = session;
	br_ssl_engine_get_session_parameters(&client.eng, &session);
	return memcmp(previous.master_secret, session.master_secret, sizeof session.master_secret) == 0;
}

void tls_write(const unsigned char *b, size_t size) {
	check("TLS write", br_sslio_write_all(&io, b, size));
	check("TLS write", br_sslio_flush(&io));
}

size_t tls_read(unsigned char *b, size_t size) { return check("TLS read", br_sslio_read(&io, b, size)); }

void tls_close(void) {}
