// `writer KEY ENDPOINT…` puts a key five times per second with etcd's Go client, and ignores failures.
// It judges the rows of test/system/network/dial-table.ts.
package main

import (
	"context"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func main() {
	client, err := clientv3.New(clientv3.Config{Endpoints: os.Args[2:]})
	if err != nil {
		log.Fatal(err)
	}
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		_, _ = client.Put(ctx, os.Args[1], "")
		cancel()
		time.Sleep(200 * time.Millisecond)
	}
}
