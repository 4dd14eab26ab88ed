// Recipes runs etcd's Go recipes and name resolver on command, so that a test can share a queue, barrier, lock or
// service with them. It reads lines of "ID COMMAND ARGUMENTS…", runs them concurrently, and answers each with "ID ok
// RESULT" or "ID error WHY".
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
)

type side struct {
	client  *clientv3.Client
	session *concurrency.Session
	mu      sync.Mutex
	locks   map[string]*recipe.RWMutex
	doubles map[string]*recipe.DoubleBarrier
}

func main() {
	endpoint := flag.String("endpoints", "127.0.0.1:2379", "comma separated")
	ttl := flag.Int("ttl", 60, "seconds that locks and services outlive this program if it is killed")
	flag.Parse()
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoint, ","), DialTimeout: 10 * time.Second})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(*ttl))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	s := &side{client: client, session: session, locks: map[string]*recipe.RWMutex{}, doubles: map[string]*recipe.DoubleBarrier{}}
	var out sync.Mutex
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		words := strings.Fields(in.Text())
		go func() {
			result, err := s.run(words[1], append(words[2:], "", ""))
			out.Lock()
			defer out.Unlock()
			if err != nil {
				fmt.Println(words[0], "error", err)
			} else {
				fmt.Println(words[0], "ok", result)
			}
		}()
	}
	session.Close()
	client.Close()
}

func (s *side) lock(name string) *recipe.RWMutex {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.locks[name] == nil {
		s.locks[name] = recipe.NewRWMutex(s.session, name)
	}
	return s.locks[name]
}

func (s *side) double(name string, count int) *recipe.DoubleBarrier {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.doubles[name] == nil {
		s.doubles[name] = recipe.NewDoubleBarrier(s.session, name, count)
	}
	return s.doubles[name]
}

func (s *side) run(command string, args []string) (string, error) {
	name, second := args[0], args[1]
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	switch command {
	case "enqueue":
		return "", recipe.NewQueue(s.client, name).Enqueue(second)
	case "dequeue":
		return recipe.NewQueue(s.client, name).Dequeue()
	case "enqueue-by-priority":
		priority, err := strconv.ParseUint(args[2], 10, 16)
		if err != nil {
			return "", err
		}
		return "", recipe.NewPriorityQueue(s.client, name).Enqueue(second, uint16(priority))
	case "dequeue-by-priority":
		return recipe.NewPriorityQueue(s.client, name).Dequeue()
	case "hold":
		return "", recipe.NewBarrier(s.client, name).Hold()
	case "release":
		return "", recipe.NewBarrier(s.client, name).Release()
	case "wait":
		return "", recipe.NewBarrier(s.client, name).Wait()
	case "enter":
		count, err := strconv.Atoi(second)
		if err != nil {
			return "", err
		}
		return "", s.double(name, count).Enter()
	case "leave":
		return "", s.double(name, 0).Leave()
	case "lock":
		return "", s.lock(name).Lock()
	case "read-lock":
		return "", s.lock(name).RLock()
	case "unlock":
		return "", s.lock(name).Unlock()
	case "list":
		manager, err := endpoints.NewManager(s.client, name)
		if err != nil {
			return "", err
		}
		found, err := manager.List(ctx)
		if err != nil {
			return "", err
		}
		text, err := json.Marshal(found)
		return string(text), err
	case "serve":
		return s.serve(ctx, name)
	case "call":
		return s.call(ctx, name)
	}
	return "", fmt.Errorf("unknown command %q", command)
}

// serve starts a gRPC health server, and registers it under the service name.
func (s *side) serve(ctx context.Context, name string) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	manager, err := endpoints.NewManager(s.client, name)
	if err != nil {
		return "", err
	}
	address := listener.Addr().String()
	endpoint := endpoints.Endpoint{Addr: address, Metadata: map[string]string{"by": "go"}}
	return address, manager.AddEndpoint(ctx, name+"/"+address, endpoint, clientv3.WithLease(s.session.Lease()))
}

// call resolves the service name, and sends a health check to it.
func (s *side) call(ctx context.Context, name string) (string, error) {
	builder, err := resolver.NewBuilder(s.client)
	if err != nil {
		return "", err
	}
	conn, err := grpc.NewClient("etcd:///"+name, grpc.WithResolvers(builder), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	answer, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return "", err
	}
	return answer.Status.String(), nil
}
