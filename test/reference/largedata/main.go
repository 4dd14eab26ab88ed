// Largedata is the reader that test/system/clients/large-data.test.ts describes, for etcd's Go client.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	c := must(clientv3.New(clientv3.Config{Endpoints: os.Args[1:2]}))
	revision := must(strconv.ParseInt(os.Args[2], 10, 64))
	for _, kv := range must(c.Get(ctx, "range/", clientv3.WithPrefix())).Kvs {
		fmt.Println("GET", string(kv.Key), len(kv.Value))
	}
	for prefix, start := range map[string]int64{"value/": 0, "deletion/": 0, "resumed/": revision} {
		go func() {
			for response := range c.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(start)) {
				for _, event := range must(response.Events, response.Err()) {
					fmt.Println(event.Type, string(event.Kv.Key), len(event.Kv.Value))
				}
			}
		}()
	}
	select {}
}
