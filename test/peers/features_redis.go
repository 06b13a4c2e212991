package main

import (
	"context"
	byteorder "encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// redisAddPayments adds each new event to a sorted set per entity. An event has three keys and four arguments: its
// id, its time, the member, and the time up to which to trim, or "".
var redisAddPayments = redis.NewScript(`
for i = 0, #ARGV / 4 - 1 do
	local at, member, expired = ARGV[4 * i + 2], ARGV[4 * i + 3], ARGV[4 * i + 4]
	if redis.call('SET', ARGV[4 * i + 1], '', 'NX', 'EX', '86400') then
		for k = 3 * i + 1, 3 * i + 3 do
			redis.call('ZADD', KEYS[k], at, member)
			if expired ~= '' then redis.call('ZREMRANGEBYSCORE', KEYS[k], '-inf', expired) end
		end
	end
end
return 0`)

// redisTrimEvery spreads the cost of trimming over several events.
const redisTrimEvery = 8

// luaUpdates has the statement that adds an event to each aggregate. Events come newest first.
var luaUpdates = map[string]string{
	"count":    "$v = ($v or 0) + 1",
	"sum":      "$v = ($v or 0) + $x",
	"avg":      "$v, $n = ($v or 0) + $x, $n + 1",
	"min":      "if not $v or $x < $v then $v = $x end",
	"max":      "if not $v or $x > $v then $v = $x end",
	"distinct": "if not $s[$x] then $s[$x], $v = true, ($v or 0) + 1 end",
	"last":     "$v = $v or $x",
}

// luaFeatures returns a Lua function of a key and a time, which computes all features of an entity in one pass over the
// longest window. decode is the statement that declares at and the fields of members[i].
func luaFeatures(entity *appv1.EntitySpec, decode string) string {
	var locals, results []string
	updates := map[int64]string{}
	for i, f := range entity.Features {
		n, aggregate := strconv.Itoa(i), spec.AggregateName(f.Aggregate)
		names := strings.NewReplacer("$v", "v"+n, "$n", "n"+n, "$s", "s"+n, "$x", f.Field.GetName())
		local, result := "local $v", "$v or false"
		switch aggregate {
		case "count", "sum":
			result = "$v or 0"
		case "distinct":
			local, result = "local $s, $v = {}", "$v or 0"
		case "avg": // Redis would truncate a number
			local, result = "local $n, $v = 0", "$v and string.format('%.17g', $v / $n) or false"
		}
		locals, results = append(locals, names.Replace(local)), append(results, names.Replace(result))
		updates[f.WindowMicros] += names.Replace(luaUpdates[aggregate]) + "\n"
	}
	windows, body := slices.Sorted(maps.Keys(updates)), ""
	for _, window := range windows { // the shorter windows nest in the longer ones
		body = fmt.Sprintf("if age < %d then\n%s%send\n", window, updates[window], body)
	}
	return fmt.Sprintf(`function(key, time)
local now, unpack = tonumber(time), struct.unpack
%s
local members = redis.call('ZREVRANGEBYSCORE', key, time, string.format('(%%d', now - %d))
for i = 1, #members do
%s
local age = now - at
%send
return {%s}
end`, strings.Join(locals, "\n"), windowOf(entity), decode, body, strings.Join(results, ", "))
}

func redisReadScript(entity *appv1.EntitySpec, decode string) *redis.Script {
	return redis.NewScript("return (" + luaFeatures(entity, decode) + ")(KEYS[1], ARGV[1])")
}

type redisFeatures struct {
	conn  redis.Scripter
	reads map[string]*redis.Script
}

func (s *redisServer) openFeatures(ctx context.Context, n int) (clients []featureClient, _ error) {
	reads := map[string]*redis.Script{}
	for _, entity := range paymentsSpec.Entities {
		reads[entity.Name] = redisReadScript(entity, "local at, cents, card, merchant = unpack('<di4ss', members[i])")
	}
	for _, script := range append(slices.Collect(maps.Values(reads)), redisAddPayments) {
		if err := script.Load(ctx, s.client).Err(); err != nil {
			return nil, err
		}
	}
	for range n {
		clients = append(clients, redisFeatures{s.client.Conn(), reads})
	}
	return clients, nil
}

func (c redisFeatures) write(ctx context.Context, events []payment, _ bool) error {
	keys, args := make([]string, 0, 3*len(events)), make([]any, 0, 4*len(events))
	for _, p := range events {
		// A member has only what the features need. Its time makes it unique.
		member := byteorder.LittleEndian.AppendUint64(make([]byte, 0, 32), math.Float64bits(float64(p.at)))
		member = byteorder.LittleEndian.AppendUint32(member, uint32(p.cents))
		member = append(append(append(append(member, p.card...), 0), p.merchant...), 0)
		var expired any = ""
		if p.number%redisTrimEvery == 0 {
			expired = p.at - longestWindow.Microseconds()
		}
		keys, args = append(keys, p.card, p.merchant, p.device), append(args, p.id, p.at, member, expired)
	}
	return redisAddPayments.EvalSha(ctx, c.conn, keys, args...).Err()
}

func (c redisFeatures) read(ctx context.Context, entity *appv1.EntitySpec, key string, at int64) ([]any, error) {
	values, err := c.reads[entity.Name].EvalSha(ctx, c.conn, []string{key}, at).Slice()
	if err != nil {
		return nil, err
	}
	return values, parseDoubles(entity.Features, values)
}

// parseDoubles converts the values that a script has returned as text.
func parseDoubles(features []*appv1.Feature, values []any) (err error) {
	for i := 0; err == nil && i < len(values); i++ {
		if text, ok := values[i].(string); ok && features[i].Type == appv1.Type_TYPE_DOUBLE {
			values[i], err = strconv.ParseFloat(text, 64)
		}
	}
	return err
}
