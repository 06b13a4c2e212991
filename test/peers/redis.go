package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"syscall"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/granary-dev/granary/loadtest/measurements"
)

// redisScript appends each payload to its key's list. It reads and writes the states of all events in one command each.
var redisScript = redis.NewScript(`
local stored, states, writes = redis.call('MGET', unpack(KEYS)), {}, {}
for i, key in ipairs(KEYS) do
	local count, sum, state = 0, 0, states[key] or stored[i]
	if state then count, sum = struct.unpack('<i8i8', state) end
	local amount = struct.unpack('<i8', ARGV[i])
	states[key] = struct.pack('<i8i8i8', count + 1, sum + amount, amount)
	writes[2 * i - 1], writes[2 * i] = key, states[key]
	redis.call('RPUSH', 'events/' .. key, ARGV[i])
end
return redis.call('MSET', unpack(writes))`)

const redisRead = `
local count, sum, last = struct.unpack('<i8i8i8', redis.call('GET', KEYS[1]) or struct.pack('<i8i8i8', 0, 0, 0))
return {redis.call('LLEN', 'events/' .. KEYS[1]), count, sum, last}`

type redisServer struct {
	connections
	client *redis.Client
}

func startRedis(ctx context.Context, h *host, v variant) (server, error) {
	program, err := findProgram("redis")
	if err != nil {
		return nil, err
	}
	ports, err := freePorts(1)
	if err != nil {
		return nil, err
	}
	// The password also ensures that the server on the port is this one. Snapshots and AOF rewrites are off, in
	// Redis's favor.
	password := rand.Text()
	if err := h.start(syscall.SIGKILL, program, "--bind", "127.0.0.1", "--port", ports[0], "--dir", h.dir,
		"--requirepass", password, "--appendonly", "yes", "--appendfsync", "always",
		"--save", "", "--auto-aof-rewrite-percentage", "0"); err != nil {
		return nil, err
	}
	logging.Disable() // it would report each attempt to connect during startup
	c := redis.NewClient(&redis.Options{
		Addr: loopback(ports[0]), Password: password, PoolSize: v.lanes + 1, ReadTimeout: stallTimeout,
		MaxRetries: -1, // a retry could apply events twice
	})
	h.closeLater(c)
	if err := h.await(ctx, func(ctx context.Context) error { return redisScript.Load(ctx, c).Err() }); err != nil {
		return nil, err
	}
	config, err := c.ConfigGet(ctx, "append*").Result()
	if err != nil || config["appendonly"] != "yes" || config["appendfsync"] != "always" {
		return nil, errors.Join(err, fmt.Errorf("redis does not sync every write: %v", config))
	}
	if v.small {
		return startSmallRedis(ctx, c)
	}
	dial := func(ctx context.Context) (writer, error) {
		conn := c.Conn()
		return func(events []measurements.Measurement) error {
			keys, args := make([]string, len(events)), make([]any, len(events))
			for i, payload := range payloads(events, v.payload) {
				keys[i], args[i] = keyName(events[i].Probe), payload
			}
			return redisScript.EvalSha(ctx, conn, keys, args...).Err()
		}, conn.Ping(ctx).Err()
	}
	return &redisServer{connections{v: v, dial: dial}, c}, nil
}

func (s *redisServer) read(ctx context.Context, keys []uint32) ([]total, error) {
	answers, err := s.client.Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, key := range keys {
			p.Eval(ctx, redisRead, []string{keyName(key)})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	totals := make([]total, len(keys))
	for i, answer := range answers {
		n, err := answer.(*redis.Cmd).Int64Slice()
		if err != nil {
			return nil, err
		}
		totals[i] = total{n[0], n[1], n[2], n[3]}
	}
	return totals, nil
}
