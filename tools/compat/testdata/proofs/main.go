// Command proofs stores or looks up the proof of one client certificate, with the code of the release that it is
// built in.
//
//	proofs store|find DIRECTORY FINGERPRINT
package main

import (
	"log"
	"log/slog"
	"net/netip"
	"os"
	"reflect"

	"sheaf/engine/credentials/clientcert"
)

func main() {
	chain := [][]byte{[]byte("the device's certificate"), []byte("its issuer")}
	client := clientcert.Client{Server: "gw.example.net:8883", Address: netip.MustParseAddr("10.1.0.20")}
	store := clientcert.NewProofStore(os.Args[2], slog.Default())
	site := store.Follow(nil, os.Args[3:])
	switch {
	case os.Args[1] == "store":
		if err := site.Prove(client, chain); err != nil {
			log.Fatal(err)
		}
		store.Save()
	case !reflect.DeepEqual(site.Find(clientcert.IDOf(chain)), chain):
		log.Fatal("the chain is lost")
	case !site.Expects(client):
		log.Fatal("the client is lost")
	}
}
