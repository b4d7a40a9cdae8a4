// Command registry serves a schema registry in memory for the tests, and prints its URL.
package main

import (
	"fmt"
	"io"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/sr/srfake"
)

func main() {
	r := srfake.New()
	defer r.Close()
	fmt.Println(r.URL())
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil { // until its parent ends
		log.Print(err)
	}
}
