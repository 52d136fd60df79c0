// OpenSSL uses the version of the options, and resumes with a ticket.

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <string.h>

#include "device.h"

static SSL_CTX *context;
static BIO_METHOD *transport;
static SSL *ssl;
static SSL_SESSION *session;

static int check(const char *what, int result) {
	if (result <= 0) {
		ERR_print_errors_fp(stdout);
		fail(what, result);
	}
	return result;
}

static int send_bytes(BIO *, const char *b, int size) { return net_write((const unsigned char *)b, size); }

static int receive_bytes(BIO *, char *b, int size) { return net_read((unsigned char *)b, size); }

static long control(BIO *, int command, long, void *) { return command == BIO_CTRL_FLUSH; }

static void configure(const struct options *o) {
	const unsigned char *ca = o->ca;
	int version = strcmp(o->version, "1.3") == 0 ? TLS1_3_VERSION : TLS1_2_VERSION;
	context = SSL_CTX_new(TLS_client_method());
	check("version", SSL_CTX_set_min_proto_version(context, version));
	check("version", SSL_CTX_set_max_proto_version(context, version));
	check("CA", X509_STORE_add_cert(SSL_CTX_get_cert_store(context), d2i_X509(NULL, &ca, o->ca_size)));
	SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
	transport = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "device");
	BIO_meth_set_write(transport, send_bytes);
	BIO_meth_set_read(transport, receive_bytes);
	BIO_meth_set_ctrl(transport, control);
}

int tls_connect(const struct options *o) {
	if (context == NULL)
		configure(o);
	ssl = SSL_new(context);
	BIO *bio = BIO_new(transport);
	SSL_set_bio(ssl, bio, bio);
	check("name", SSL_set_tlsext_host_name(ssl, o->name));
	check("name", SSL_set1_host(ssl, o->name));
	check("session", SSL_set_session(ssl, session));
	check("handshake", SSL_connect(ssl));
	return SSL_session_reused(ssl);
}

void tls_write(const unsigned char *b, size_t size) { check("TLS write", SSL_write(ssl, b, size)); }

size_t tls_read(unsigned char *b, size_t size) { return check("TLS read", SSL_read(ssl, b, size)); }

void tls_close(void) {
	session = SSL_get1_session(ssl);           // In TLS 1.3, the ticket follows the handshake.
	SSL_set_shutdown(ssl, SSL_SENT_SHUTDOWN); // OpenSSL would otherwise discard the session.
	SSL_free(ssl);
}
