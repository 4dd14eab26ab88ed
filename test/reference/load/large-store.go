// The client of the benchmark workload large-store. A key and its value are computed from the key's number, so each step
// can check the responses without any state from earlier steps.
package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/rand"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	registryPrefix = "/registry/"
	podPrefix      = registryPrefix + "pods/"
	nodePrefix     = registryPrefix + "leases/"
	eventPrefix    = registryPrefix + "events/"
	// Written just before the churn, so that a later step can find its first revision.
	churnStartKey = "churn-start"
	// Each group of consecutive numbers has 20 pods, 29 other objects, one node lease and 50 events: about 200 kB.
	groupKeys    = 100
	firstOther   = 20
	nodeLease    = 49
	keysPerLease = 2000
	// The churn makes one write for this many keys. Of five writes, two update a node lease, two update a pod, and one
	// creates an event.
	keysPerWrite = 10
	pageKeys     = 500
	// The paced churn compacts after this many writes, up to the revision of its previous compaction request.
	writesPerCompaction = 5000
	// One keys-only range is too short to measure.
	keysOnlyRanges = 5
	// A watcher that receives nothing for this long has lost an event.
	watchSilenceMax = 2 * time.Minute
)

var valuePool = func() string {
	random := make([]byte, 1<<19)
	rand.New(rand.NewSource(1)).Read(random)
	return hex.EncodeToString(random)
}()

type object struct {
	key, value string
	lease      clientv3.LeaseID
}

// numberedObject scatters consecutive numbers over 500 namespaces. The key ends with the number.
func numberedObject(number int) object {
	hash := int(uint32(number) * 2654435761 >> 8)
	build := func(prefix string, valueBytes int) object {
		start := hash % (len(valuePool) - valueBytes)
		key := fmt.Sprintf("%snamespace-%03d/application-deployment-%06x-%d", prefix, hash%500, hash, number)
		return object{key: key, value: valuePool[start : start+valueBytes]}
	}
	switch position := number % groupKeys; {
	case position == 0:
		return build(podPrefix, 20000)
	case position < firstOther:
		return build(podPrefix, 2000+hash%8000)
	case position < nodeLease:
		return build(registryPrefix+[]string{"configmaps/", "replicasets/", "secrets/"}[hash%3], 1200)
	case position == nodeLease:
		return build(nodePrefix, 500)
	default:
		event := build(eventPrefix, 500)
		event.lease = clientv3.LeaseID(1 + number/keysPerLease)
		return event
	}
}

func (o object) put() clientv3.Op { return clientv3.OpPut(o.key, o.value, clientv3.WithLease(o.lease)) }

func must[T any](result T, err error) T {
	if err != nil {
		fatal(err)
	}
	return result
}

func expectCount(what string, actual, expected int) {
	if actual != expected {
		fatal(fmt.Errorf("found %d %s instead of %d", actual, what, expected))
	}
}

type largeStore struct {
	*clientv3.Client
	// The keys that fill writes, the pods among them, and the writes of churn.
	keys, pods, writes int
}

func runLargeStore(step string, keys, rate int) {
	if keys <= 0 || keys%groupKeys != 0 {
		fatal(fmt.Errorf("-keys must be a positive multiple of %d", groupKeys))
	}
	s := largeStore{Client: dial(1)[0], keys: keys, pods: keys / groupKeys * firstOther, writes: keys / keysPerWrite}
	run, ok := map[string]func(){
		"fill":        s.fill,
		"churn":       func() { s.churn(s.writes, func(int) {}) },
		"paced-churn": func() { s.pacedChurn(rate) },
		"keys-only":   s.listKeys,
		"list":        s.list,
		"resume":      s.resume,
		"rewrite":     func() { s.writeEvery(2) },
		"count":       s.countAfterChurn,
	}[step]
	if !ok {
		fatal(fmt.Errorf("unknown step %q", step))
	}
	run()
}

func (s largeStore) fill() {
	leases := clientv3.RetryLeaseClient(s.Client)
	for id := 1; id <= 1+s.keys/keysPerLease; id++ {
		must(leases.LeaseGrant(context.Background(), &etcdserverpb.LeaseGrantRequest{ID: int64(id), TTL: 86400}))
	}
	s.writeEvery(1)
}

// writeEvery writes every nth key, in one transaction per group.
func (s largeStore) writeEvery(n int) {
	together(s.keys/groupKeys, 4, func(_, call int) error {
		var puts []clientv3.Op
		for number := (call - 1) * groupKeys; number < call*groupKeys; number += n {
			puts = append(puts, numberedObject(number).put())
		}
		_, err := s.Txn(context.Background()).Then(puts...).Commit()
		return err
	})
}

// churn writes as an API server does: it compares the revision that it last saw, and reads the key if that is outdated.
func (s largeStore) churn(writes int, beforeWrite func(call int)) {
	must(s.Put(context.Background(), churnStartKey, ""))
	var watchers sync.WaitGroup
	watching := dial(1)[0]
	for prefix, fifths := range map[string]int{nodePrefix: 2, podPrefix: 2, eventPrefix: 1} {
		responses := watching.Watch(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
		<-responses
		watchers.Go(func() { receiveEvents(responses, writes/5*fifths) })
	}
	var revisions sync.Map
	together(writes, 100, func(_, call int) error {
		beforeWrite(call)
		o := s.churnedObject(call)
		for {
			revision, _ := revisions.LoadOrStore(o.key, int64(0))
			unchanged := clientv3.Compare(clientv3.ModRevision(o.key), "=", revision)
			response := must(s.Txn(context.Background()).If(unchanged).Then(o.put()).Else(clientv3.OpGet(o.key)).Commit())
			if response.Succeeded {
				revisions.Store(o.key, response.Header.Revision)
				return nil
			}
			revisions.Store(o.key, response.Responses[0].GetResponseRange().Kvs[0].ModRevision)
		}
	})
	watchers.Wait()
}

// pacedChurn repeats half of the churn at a fixed number of writes per second, with compactions. It creates no keys.
func (s largeStore) pacedChurn(rate int) {
	findRevision := func() int64 { return must(s.Get(context.Background(), churnStartKey)).Header.Revision }
	var previous atomic.Int64
	previous.Store(findRevision())
	start := time.Now()
	s.churn(s.writes/10*5, func(call int) {
		time.Sleep(time.Until(start.Add(time.Duration(call) * time.Second / time.Duration(rate))))
		if call%writesPerCompaction == 0 {
			must(s.Compact(context.Background(), previous.Swap(findRevision())))
		}
	})
}

func (s largeStore) churnedObject(call int) object {
	// The updates cycle through the groups.
	first := (call/5*2 + call%5%2) % (s.keys / groupKeys) * groupKeys
	switch call % 5 {
	case 0, 1:
		return numberedObject(first + nodeLease)
	case 2, 3:
		return numberedObject(first + 1)
	default:
		event := numberedObject(first + nodeLease + 1)
		event.key += fmt.Sprintf(".%d", call)
		return event
	}
}

// receiveEvents waits for a number of events. Their revisions must increase, and each update must have its previous value.
func receiveEvents(responses clientv3.WatchChan, expected int) {
	received, revision := 0, int64(0)
	for received < expected {
		select {
		case response, open := <-responses:
			if !open || response.Err() != nil {
				fatal(fmt.Errorf("the watch ended after %d of %d events: %v", received, expected, response.Err()))
			}
			for _, event := range response.Events {
				if event.Kv.ModRevision <= revision {
					fatal(fmt.Errorf("revision %d arrived after %d", event.Kv.ModRevision, revision))
				}
				if event.IsModify() && event.PrevKv == nil {
					fatal(fmt.Errorf("the event of revision %d lacks its previous value", event.Kv.ModRevision))
				}
				revision = event.Kv.ModRevision
			}
			received += len(response.Events)
		case <-time.After(watchSilenceMax):
			expectCount("events", received, expected)
		}
	}
	expectCount("events", received, expected)
}

// resume replays the churn, which must have made the latest writes to the registry.
func (s largeStore) resume() {
	start := must(s.Get(context.Background(), churnStartKey)).Kvs[0].ModRevision
	receiveEvents(s.Watch(context.Background(), registryPrefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(start)), s.writes)
}

// list reads all pods in pages of one revision.
func (s largeStore) list() {
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(podPrefix))
	revision := clientv3.WithRev(must(s.Get(context.Background(), registryPrefix)).Header.Revision)
	listed := 0
	for start, more := podPrefix, true; more; {
		page := must(s.Get(context.Background(), start, end, revision, clientv3.WithLimit(pageKeys)))
		for _, kv := range page.Kvs {
			key := string(kv.Key)
			if key < start {
				fatal(fmt.Errorf("%s is out of order", key))
			}
			if string(kv.Value) != numberedObject(must(strconv.Atoi(key[strings.LastIndex(key, "-")+1:]))).value {
				fatal(fmt.Errorf("%s has a wrong value", key))
			}
			start = key + "\x00"
		}
		listed, more = listed+len(page.Kvs), page.More
	}
	expectCount("pods", listed, s.pods)
}

func (s largeStore) listKeys() {
	for range keysOnlyRanges {
		response := must(s.Get(context.Background(), podPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly()))
		expectCount("keys of pods", len(response.Kvs), s.pods)
	}
}

// countAfterChurn reads serializably, so that a learner can respond.
func (s largeStore) countAfterChurn() {
	response := must(s.Get(context.Background(), registryPrefix, clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithSerializable()))
	expectCount("keys", int(response.Count), s.keys+s.writes/5)
}
