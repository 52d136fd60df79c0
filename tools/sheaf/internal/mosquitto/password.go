package mosquitto

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

const (
	// saltSize is the only size that release 2.0 reads.
	saltSize = 12
	// iterations is the default of release 2.0. The broker's only thread repeats them at every login.
	iterations = 101
	// maxIterations bounds the work for a line of an existing file.
	maxIterations = 1 << 20
)

// PasswordLine returns a line for a password file, in the format of mosquitto_passwd. That program
// takes a password only from its arguments or a terminal, and routers may lack it.
func PasswordLine(user, password string) (string, error) {
	salt := make([]byte, saltSize)
	rand.Read(salt)
	return passwordLine(user, password, salt, iterations)
}

func passwordLine(user, password string, salt []byte, rounds int) (string, error) {
	key, err := pbkdf2.Key(sha512.New, password, salt, rounds, sha512.Size)
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("%s:$7$%d$%s$%s\n", user, rounds, encode(salt), encode(key)), err
}

// HasPassword reports whether the text of a password file is known to give a user that password.
func HasPassword(text, user, password string) bool {
	for line := range strings.FieldsSeq(text) {
		fields := strings.Split(line, "$")
		if len(fields) != 5 || fields[0] != user+":" {
			continue
		}
		rounds, _ := strconv.Atoi(fields[2]) // With an invalid field, the lines differ.
		salt, _ := base64.StdEncoding.DecodeString(fields[3])
		want, err := passwordLine(user, password, salt, min(rounds, maxIterations))
		return err == nil && want == line+"\n"
	}
	return false
}

// AppendLogin appends an MQTT 3.1.1 CONNECT with a clean session and no client identifier.
func AppendLogin(dst []byte, user, password string) []byte {
	body := []byte("\x00\x04MQTT\x04\xc2\x00\x3c")
	for _, field := range []string{"", user, password} {
		body = binary.BigEndian.AppendUint16(body, uint16(len(field)))
		body = append(body, field...)
	}
	dst = binary.AppendUvarint(append(dst, 0x10), uint64(len(body)))
	return append(dst, body...)
}
