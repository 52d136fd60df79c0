// This program is an MQTT device with a small TLS input buffer. It is linked with the file of one TLS library.
//
//	device ADDRESS NAME CA.der VERSION BUFFER SETTINGS
//
// It connects to port 8883 twice. Each time, it subscribes to settings/#, reads that many retained messages, and
// prints "new" or "resumed". It fails at a record of application data that its buffer cannot hold.

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "device.h"

enum {
	TIMEOUT = 60,  // seconds
	HEADER = 5,    // the bytes of a record's header
	OVERHEAD = 64, // what encryption may add to a record
	APPLICATION_DATA = 23,
};

static int server;
static struct options options;

// record follows the records that arrive. Debian builds mbedTLS with buffers of 16 kB, so the limit is applied here.
static struct {
	unsigned char header[HEADER];
	size_t seen, left;
} record;

_Noreturn void fail(const char *what, long code) {
	printf("%s: %ld\n", what, code);
	exit(1);
}

static void follow(unsigned char byte) {
	if (record.left > 0) {
		record.left--;
		return;
	}
	record.header[record.seen++] = byte;
	if (record.seen < HEADER)
		return;
	record.seen = 0;
	record.left = record.header[3] << 8 | record.header[4];
	if (record.header[0] == APPLICATION_DATA && record.left > options.buffer + OVERHEAD)
		fail("a record is too long", record.left);
}

size_t net_read(unsigned char *b, size_t size) {
	ssize_t n = read(server, b, size);
	if (n <= 0)
		fail("read", n);
	for (ssize_t i = 0; i < n; i++)
		follow(b[i]);
	return n;
}

size_t net_write(const unsigned char *b, size_t size) {
	ssize_t n = write(server, b, size);
	if (n <= 0)
		fail("write", n);
	return n;
}

static void dial(const char *address) {
	struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(8883), .sin_addr.s_addr = inet_addr(address)};
	server = socket(AF_INET, SOCK_STREAM, 0);
	if (connect(server, (struct sockaddr *)&to, sizeof to) != 0)
		fail("connect", -1);
	record.seen = record.left = 0;
}

static unsigned char read_byte(void) {
	unsigned char byte;
	tls_read(&byte, 1);
	return byte;
}

// expect reads an MQTT packet, which must begin with the given byte.
static void expect(unsigned char first) {
	unsigned char byte = read_byte();
	if (byte != first)
		fail("unexpected packet", byte);
	size_t length = 0;
	for (int shift = 0; shift == 0 || byte & 0x80; shift += 7) {
		byte = read_byte();
		length |= (size_t)(byte & 0x7f) << shift;
	}
	while (length-- > 0)
		read_byte();
}

static void fetch(int settings) {
	static const unsigned char login[] = "\x10\x0c\0\4MQTT\4\2\0\x3c\0\0";
	static const unsigned char subscribe[] = "\x82\x0f\0\1\0\12settings/#\0";
	static const unsigned char disconnect[] = "\xe0\0";
	tls_write(login, sizeof login - 1);
	expect(0x20);
	tls_write(subscribe, sizeof subscribe - 1);
	expect(0x90);
	for (int i = 0; i < settings; i++)
		expect(0x31);
	tls_write(disconnect, sizeof disconnect - 1);
}

int main(int argc, char **argv) {
	static unsigned char ca[4096];
	if (argc != 7)
		fail("arguments", argc);
	FILE *file = fopen(argv[3], "rb");
	if (file == NULL)
		fail(argv[3], -1);
	options = (struct options){.name = argv[2], .ca = ca, .ca_size = fread(ca, 1, sizeof ca, file), .version = argv[4], .buffer = atoi(argv[5])};
	setbuf(stdout, NULL);
	alarm(TIMEOUT);
	for (int i = 0; i < 2; i++) {
		dial(argv[1]);
		int resumed = tls_connect(&options);
		fetch(atoi(argv[6]));
		tls_close();
		close(server);
		puts(resumed ? "resumed" : "new");
	}
	return 0;
}
