// mbedTLS does not tell the server the size of its buffer. It uses TLS 1.2, and resumes with a ticket.

#include <mbedtls/ctr_drbg.h>
#include <mbedtls/entropy.h>
#include <mbedtls/ssl.h>

#include "device.h"

static mbedtls_entropy_context entropy;
static mbedtls_ctr_drbg_context generator;
static mbedtls_x509_crt ca;
static mbedtls_ssl_config config;
static mbedtls_ssl_context ssl;
static mbedtls_ssl_session session;
static int has_session, has_seen_certificate;

static int check(const char *what, int result) {
	if (result < 0)
		fail(what, result);
	return result;
}

static int send_bytes(void *, const unsigned char *b, size_t size) { return net_write(b, size); }

static int receive_bytes(void *, unsigned char *b, size_t size) { return net_read(b, size); }

// note_certificate leaves the verdict as it is. A resumed handshake has no certificate.
static int note_certificate(void *, mbedtls_x509_crt *, int, uint32_t *) {
	has_seen_certificate = 1;
	return 0;
}

static void configure(const struct options *o) {
	mbedtls_entropy_init(&entropy);
	mbedtls_ctr_drbg_init(&generator);
	mbedtls_x509_crt_init(&ca);
	mbedtls_ssl_config_init(&config);
	mbedtls_ssl_session_init(&session);
	check("seed", mbedtls_ctr_drbg_seed(&generator, mbedtls_entropy_func, &entropy, NULL, 0));
	check("CA", mbedtls_x509_crt_parse_der(&ca, o->ca, o->ca_size));
	check("defaults", mbedtls_ssl_config_defaults(&config, MBEDTLS_SSL_IS_CLIENT, MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT));
	mbedtls_ssl_conf_max_version(&config, MBEDTLS_SSL_MAJOR_VERSION_3, MBEDTLS_SSL_MINOR_VERSION_3);
	mbedtls_ssl_conf_rng(&config, mbedtls_ctr_drbg_random, &generator);
	mbedtls_ssl_conf_ca_chain(&config, &ca, NULL);
	mbedtls_ssl_conf_verify(&config, note_certificate, NULL);
}

int tls_connect(const struct options *o) {
	if (!has_session)
		configure(o);
	mbedtls_ssl_init(&ssl);
	check("setup", mbedtls_ssl_setup(&ssl, &config));
	check("name", mbedtls_ssl_set_hostname(&ssl, o->name));
	if (has_session)
		check("session", mbedtls_ssl_set_session(&ssl, &session));
	mbedtls_ssl_set_bio(&ssl, NULL, send_bytes, receive_bytes, NULL);
	has_seen_certificate = 0;
	check("handshake", mbedtls_ssl_handshake(&ssl));
	if (!has_session)
		check("session", mbedtls_ssl_get_session(&ssl, &session));
	has_session = 1;
	return !has_seen_certificate;
}

void tls_write(const unsigned char *b, size_t size) { check("TLS write", mbedtls_ssl_write(&ssl, b, size)); }

size_t tls_read(unsigned char *b, size_t size) { return check("TLS read", mbedtls_ssl_read(&ssl, b, size)); }

void tls_close(void) { mbedtls_ssl_free(&ssl); }
