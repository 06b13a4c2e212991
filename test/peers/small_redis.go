package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// smallMembers decodes the members of each entity's sorted set, which have only what its features need. Their times
// make them unique.
var smallMembers = map[string]string{
	"card":   "local at, cents, shop = unpack('<di4s', members[i])",
	"device": "local at, card = unpack('<ds', members[i])",
	"shop":   "local at, cents = unpack('<di4', members[i])",
}

// redisDecide makes and stores the decisions of smallApp. A payment has five keys (its id, card, device, shop and the
// shop's sum) and three arguments (its JSON, time and cents). The last argument says whether to return the decisions,
// each as the outcome, the rule and the features.
//
// A shop has too many payments to scan, so it is trimmed on every payment and keeps a running sum. That is exact for
// payments in time order; a late one also sees those that have overtaken it.
var redisDecide = func() *redis.Script {
	card, device, shop := smallSpec.Entities[0], smallSpec.Entities[1], smallSpec.Entities[2]
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	return redis.NewScript(strings.NewReplacer(
		"$cardFeatures", luaFeatures(card, smallMembers["card"]),
		"$deviceFeatures", luaFeatures(device, smallMembers["device"]),
		"$cardWindow", number(windowOf(card)), "$deviceWindow", number(windowOf(device)),
		"$shopWindow", number(windowOf(shop)), "$trimEvery", number(redisTrimEvery),
	).Replace(`
local call, pack, format = redis.call, struct.pack, string.format
local cardFeatures = $cardFeatures
local deviceFeatures = $deviceFeatures

local function addToShop(shop, sumKey, time, now, cents)
	local expired, change = call('ZRANGEBYSCORE', shop, '-inf', format('%d', now - $shopWindow)), cents
	for i = 1, #expired do change = change - struct.unpack('<i4', expired[i], 9) end
	if #expired > 0 then call('ZREMRANGEBYRANK', shop, '0', format('%d', #expired - 1)) end
	local tries, sum = call('ZCARD', shop), call('INCRBY', sumKey, format('%d', change)) - cents
	call('ZADD', shop, time, pack('<di4', now, cents))
	return tries, tries > 0 and format('%.17g', sum / tries)
end

local function decide(id, card, device, shop, sumKey, event, time, amount)
	local stored = call('GET', id)
	if stored then return (cmsgpack.unpack(stored)) end
	local now, cents = tonumber(time), tonumber(amount)
	local c, d = cardFeatures(card, time), deviceFeatures(device, time)
	local outcome, rule = 'approve', ''
	if c[1] >= 10 then
		outcome, rule = 'decline', 'burst'
	elseif d[3] >= 5 then
		outcome, rule = 'review', 'ring'
	end
	local decision = {outcome, rule, c[1], c[2], c[3], c[4], c[5], c[6], c[7], c[8], d[1], d[2], d[3],
		addToShop(shop, sumKey, time, now, cents)}
	call('ZADD', card, time, pack('<di4s', now, cents, shop))
	call('ZADD', device, time, pack('<ds', now, card))
	if cents % $trimEvery == 0 then
		call('ZREMRANGEBYSCORE', card, '-inf', format('%d', now - $cardWindow))
		call('ZREMRANGEBYSCORE', device, '-inf', format('%d', now - $deviceWindow))
	end
	call('SET', id, cmsgpack.pack(decision, event))
	return decision
end

local decisions, wanted = {}, ARGV[#ARGV] == '1'
for i = 0, #KEYS / 5 - 1 do
	local k, a = 5 * i, 3 * i
	local decision = decide(KEYS[k + 1], KEYS[k + 2], KEYS[k + 3], KEYS[k + 4], KEYS[k + 5],
		ARGV[a + 1], ARGV[a + 2], ARGV[a + 3])
	if wanted then decisions[i + 1] = decision end
end
return decisions`))
}()

// smallRedis decides with redisDecide.
type smallRedis struct {
	client *redis.Client
	reads  map[string]*redis.Script
}

func startSmallRedis(ctx context.Context, c *redis.Client) (server, error) {
	s := &smallRedis{c, map[string]*redis.Script{}}
	for _, entity := range smallSpec.Entities {
		s.reads[entity.Name] = redisReadScript(entity, smallMembers[entity.Name])
		err := s.reads[entity.Name].Load(ctx, c).Err()
		if err != nil {
			return nil, err
		}
	}
	return s, redisDecide.Load(ctx, c).Err()
}

func evalDecide(ctx context.Context, conn redis.Scripter, payments []payment, wanted bool) *redis.Cmd {
	keys, args := make([]string, 0, 5*len(payments)), make([]any, 0, 3*len(payments)+1)
	for _, p := range payments {
		keys = append(keys, p.id, p.card, p.device, p.merchant, p.merchant+":sum")
		args = append(args, p.json(), p.at, p.cents)
	}
	return redisDecide.EvalSha(ctx, conn, keys, append(args, wanted)...)
}

// connect returns a sender that runs the script once per batch, which costs less than a pipeline of calls. As in
// Granary, only single payments get their decisions back.
func (s *smallRedis) connect(ctx context.Context, _ int) (sender, error) {
	conn := s.client.Conn()
	send := func(b batch, done func(error)) { done(evalDecide(ctx, conn, b.fields, len(b.fields) == 1).Err()) }
	return send, conn.Ping(ctx).Err()
}

func (s *smallRedis) decide(ctx context.Context, payments []payment) (decisions []decision, _ error) {
	answers, err := evalDecide(ctx, s.client, payments, true).Slice()
	if err != nil {
		return nil, err
	}
	var features []*appv1.Feature
	for _, entity := range smallSpec.Entities {
		features = append(features, entity.Features...)
	}
	for _, answer := range answers {
		fields := answer.([]any)
		d := decision{fields[0].(string), fields[1].(string), fields[2:]}
		err := parseDoubles(features, d.values)
		if err != nil {
			return nil, err
		}
		decisions = append(decisions, d)
	}
	return decisions, nil
}

func (s *smallRedis) features(ctx context.Context, entity *appv1.EntitySpec, key string, at int64) ([]any, error) {
	return redisFeatures{s.client, s.reads}.read(ctx, entity, key, at)
}

func (s *smallRedis) read(ctx context.Context, keys []uint32) (totals []total, _ error) {
	card := smallSpec.Entities[0]
	index := func(name string) int {
		return slices.IndexFunc(card.Features, func(f *appv1.Feature) bool { return f.Name == name })
	}
	for _, key := range keys {
		values, err := s.features(ctx, card, entityKey("card", int(key)), firstWeek)
		if err != nil {
			return nil, err
		}
		count, _ := values[index("tries_7d")].(int64)
		sum, _ := values[index("spent_7d")].(int64)
		totals = append(totals, total{count: count, sum: sum})
	}
	return totals, nil
}

func (s *smallRedis) decided(ctx context.Context) (n int64, _ error) {
	ids := s.client.Scan(ctx, 0, "p*", 10_000).Iterator() // it repeats keys only while the table shrinks
	for range ids.Vals(ctx) {
		n++
	}
	return n, ids.Err()
}

// compact rewrites the AOF.
func (s *smallRedis) compact(ctx context.Context) (float64, error) {
	err := s.client.BgRewriteAOF(ctx).Err()
	for err == nil {
		info := s.client.InfoMap(ctx, "persistence")
		status := func(name string) string { return info.Item("Persistence", name) }
		switch {
		case info.Err() != nil:
			err = info.Err()
		case status("aof_rewrite_in_progress") != "0" || status("aof_rewrite_scheduled") != "0":
			err = sleep(ctx, 20*time.Millisecond)
		case status("aof_last_bgrewrite_status") != "ok":
			err = fmt.Errorf("the AOF rewrite ended with %q", status("aof_last_bgrewrite_status"))
		default:
			return strconv.ParseFloat(status("aof_current_size"), 64)
		}
	}
	return 0, err
}
