// `lightclient ENDPOINT…` is test/bench/light-client.mjs for etcd's Go client, with the settings that
// docs/reference/guarantees.md recommends. It prints "ready", runs until its input is closed, and prints JSON.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const prefix = "go/"

// A gap is the longest time between two successes.
type gap struct {
	last    time.Time
	longest time.Duration
}

func (g *gap) end() {
	g.longest, g.last = max(g.longest, time.Since(g.last)), time.Now()
}

var (
	mutex                     sync.Mutex
	puts, events              gap
	calls, failed, leasesLost int64
)

func record(change func()) {
	mutex.Lock()
	defer mutex.Unlock()
	change()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func watch(client *clientv3.Client) {
	for next := int64(0); ; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(context.Background()))
		for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(next)) {
			for _, event := range response.Events {
				next = event.Kv.ModRevision + 1
				record(events.end)
			}
		}
		cancel()
	}
}

func call(client *clientv3.Client, op clientv3.Op) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_, err := client.Do(ctx, op)
	record(func() {
		calls++
		if err != nil {
			failed++
		} else if op.IsPut() {
			puts.end()
		}
	})
}

func connect(endpoints ...string) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{
		Endpoints:            endpoints,
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 3 * time.Second,
	}))
}

// keepLease begins to renew at the given member. Otherwise, chance would decide whether a fault hits the lease.
func keepLease(first string) {
	client := connect(first)
	lease := must(client.Grant(context.Background(), 10))
	renewals := must(client.KeepAlive(context.Background(), lease.ID))
	<-renewals
	client.SetEndpoints(os.Args[1:]...)
	go func() {
		for range renewals {
		}
		record(func() { leasesLost++ })
	}()
}

func main() {
	for _, endpoint := range os.Args[1:] {
		keepLease(endpoint)
	}
	client := connect(os.Args[1:]...)
	puts.last, events.last = time.Now(), time.Now()
	go watch(client)
	running, stop := context.WithCancel(context.Background())
	go func() {
		must(io.ReadAll(os.Stdin))
		stop()
	}()
	fmt.Println("ready")

	var pending sync.WaitGroup
	for ; running.Err() == nil; time.Sleep(500 * time.Millisecond) {
		pending.Go(func() { call(client, clientv3.OpPut(prefix+"key", "v")) })
		pending.Go(func() { call(client, clientv3.OpGet(prefix, clientv3.WithPrefix())) })
	}
	record(puts.end)
	record(events.end)
	pending.Wait()
	record(func() {
		fmt.Println(string(must(json.Marshal(map[string]int64{
			"calls": calls, "failed": failed, "leasesLost": leasesLost,
			"putGapMs": puts.longest.Milliseconds(), "watchGapMs": events.longest.Milliseconds(),
		}))))
	})
}
