// Command jointls is like join, for a site that terminates TLS.
//
//	jointls TOKEN CONFIG
package main

import (
	"context"
	"log"
	"os"

	"sheaf/engine"
)

func main() {
	token, err := engine.ParseToken(os.Args[1])
	if err == nil {
		_, _, err = engine.Join(context.Background(), engine.JoinOptions{Token: token, Config: os.Args[2], TLS: true})
	}
	if err != nil {
		log.Fatal(err)
	}
}
