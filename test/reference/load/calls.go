package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// store is the set of operations that both etcd and ZooKeeper support.
type store interface {
	create(key string, value []byte) error
	put(key string, value []byte) error
	// get may be served locally by one member, and so may be stale.
	get(key string) error
	getLatest(key string) error
}

// calls creates keys, or writes or reads random existing ones, depending on op.
func calls(op string, total, clients int, conns []store, keys, valSize int) {
	value := make([]byte, valSize)
	rand.New(rand.NewSource(1)).Read(value)
	key := func(i int) string { return fmt.Sprintf("/calls/%07d", i%keys) }
	if op == "create" {
		if err := conns[0].create("/calls", nil); err != nil {
			fatal(err)
		}
	}
	together(total, clients, func(client, i int) error {
		c, k := conns[client%len(conns)], key(rand.Int())
		switch op {
		case "create":
			return c.create(key(i), value)
		case "put":
			return c.put(k, value)
		case "get":
			return c.get(k)
		case "get-latest":
			return c.getLatest(k)
		}
		return fmt.Errorf("unknown operation %q", op)
	})
}

type etcd struct{ client *clientv3.Client }

func dialEtcd(n int) []store {
	out := make([]store, n)
	for i, c := range dial(n) {
		out[i] = etcd{c}
	}
	return out
}

func (e etcd) create(key string, value []byte) error { return e.put(key, value) }

func (e etcd) put(key string, value []byte) error {
	_, err := e.client.Put(context.Background(), key, string(value))
	return err
}

func (e etcd) get(key string) error {
	_, err := e.client.Get(context.Background(), key, clientv3.WithSerializable())
	return err
}

func (e etcd) getLatest(key string) error {
	_, err := e.client.Get(context.Background(), key)
	return err
}

type zooKeeper struct{ conn *zk.Conn }

type silent struct{}

func (silent) Printf(string, ...interface{}) {}

func dialZooKeeper(n int) []store {
	out := make([]store, n)
	for i := range out {
		conn, events, err := zk.Connect(strings.Split(*endpoints, ","), 30*time.Second, zk.WithLogger(silent{}))
		if err != nil {
			fatal(err)
		}
		for event := range events {
			if event.State == zk.StateHasSession {
				break
			}
		}
		out[i] = zooKeeper{conn}
	}
	return out
}

func (z zooKeeper) create(key string, value []byte) error {
	_, err := z.conn.Create(key, value, 0, zk.WorldACL(zk.PermAll))
	if errors.Is(err, zk.ErrNodeExists) {
		return nil
	}
	return err
}

func (z zooKeeper) put(key string, value []byte) error {
	_, err := z.conn.Set(key, value, -1)
	return err
}

func (z zooKeeper) get(key string) error {
	_, _, err := z.conn.Get(key)
	return err
}

// getLatest syncs the server with the leader before reading.
func (z zooKeeper) getLatest(key string) error {
	if _, err := z.conn.Sync(key); err != nil {
		return err
	}
	return z.get(key)
}
