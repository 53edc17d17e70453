// The Lua scripts of topics on Redis. Each returns a list whose first item is 'ok' or a refusal. A script that
// refuses has changed nothing.
import { script } from '../../../../engines/redis/script.ts'

/** A partition forgets a producer's stamp once this many others have appended since. */
export const maxProducers = 10_000

/** A script's first line. A full Redis refuses a `needsRoom` script before any write, and a replica refuses both. */
const needsRoom = '#!lua\n'
const evenIfFull = '#!lua flags=allow-oom\n'

/** Loads the topic's `settings`. After a migration, TOPICS is a list with a forwarding `note`, and the hash moves. */
const lookUp = `
local TOPICS, note = KEYS[1]
local settings = redis.pcall('HGET', TOPICS, ARGV[1] or '')
if type(settings) == 'table' then
  TOPICS, note = TOPICS .. '-sealed', redis.call('LRANGE', TOPICS, 0, 0)[1]
  settings = redis.call('HGET', TOPICS, ARGV[1] or '')
end
`
const unlessSealed = "if note then return redis.error_reply('ALTHINGSEALED ' .. note) end"

// The start of every script on one partition. Its keys:
//
//     TOPICS   hash    name -> settings as JSON
//     BATCHES  stream  an entry for each append. Its id is the offset after its last record; its fields are the first
//                      offset, the time, the bytes of all batches before it, and the records
//     STATE    hash    start, next offset, time of the last append, bytes of all batches ever
//     STAMPS   hash    producer -> epoch, sequence and offset of its last append
//     SEEN     zset    producers by that offset
//
// ARGV begins with the topic and the partition. Numbers are returned as text, since Lua's own formats lose digits.
const partition = `${lookUp}
local BATCHES, STATE, STAMPS, SEEN = KEYS[2], KEYS[3], KEYS[4], KEYS[5]
local call = redis.call
local function digits(number) return string.format('%.0f', number) end
local function nowMs()
  local time = call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end

settings = settings and cjson.decode(settings)
if not settings or tonumber(ARGV[2]) >= settings.partitions then return { 'not-found' } end
local state = call('HMGET', STATE, 'start', 'next', 'time', 'bytes')
local start, next, time, bytes = tonumber(state[1] or 0), tonumber(state[2] or 0), tonumber(state[3] or 0), tonumber(state[4] or 0)
-- The stream has expired.
if call('EXISTS', BATCHES) == 0 then start = next end

-- Batches with records at or after the offset.
local function batchesFrom(offset, count)
  local batches = {}
  for i, entry in ipairs(call('XRANGE', BATCHES, digits(offset + 1), '+', 'COUNT', count)) do
    local fields = entry[2]
    batches[i] = { after = tonumber(string.match(entry[1], '%d+')), offset = tonumber(fields[2]), time = tonumber(fields[4]),
      bytesBefore = tonumber(fields[6]), records = fields[8] }
  end
  return batches
end

-- Where the first batch begins that passes the test, which all later ones pass too.
local function firstThat(test)
  local low, high, found = start, next, next
  local probe = low
  while low < high do
    local batch = batchesFrom(probe, 1)[1]
    if test(batch) then
      found = math.max(batch.offset, start)
      high = math.min(probe, batch.offset)
    else
      low = batch.after
    end
    probe = low + math.floor((high - low) / 2)
  end
  return found
end

local function trim(offset)
  if offset <= start then return end
  call('XTRIM', BATCHES, 'MINID', digits(offset + 1))
  call('HSET', STATE, 'start', digits(offset))
end
`

/** ARGV: channel, count, records, producer or '', epoch, sequence, original offset or '', original time. -> offset */
const append = `
local channel, count, records, producer = ARGV[3], tonumber(ARGV[4]), ARGV[5], ARGV[6]
local epoch, sequence, original = tonumber(ARGV[7]), tonumber(ARGV[8]), tonumber(ARGV[9])
local stamp = producer ~= '' and call('HGET', STAMPS, producer)
if stamp then
  local lastEpoch, lastSequence, offset = struct.unpack('>ddd', stamp)
  if epoch == lastEpoch and sequence == lastSequence then return { 'ok', digits(offset) } end
  if epoch < lastEpoch or (epoch == lastEpoch and sequence < lastSequence) then
    return { 'stale-token', digits(lastEpoch), digits(lastSequence) }
  end
end
if original and original < next then return { 'conflict', digits(next) } end
local offset = original or next
-- Times never go back, so that they can be searched.
time = math.max(time, original and tonumber(ARGV[10]) or nowMs())
call('XADD', BATCHES, digits(offset + count) .. '-0', 'offset', digits(offset), 'time', digits(time), 'before', digits(bytes), 'records', records)
call('HSET', STATE, 'start', digits(start), 'next', digits(offset + count), 'time', digits(time), 'bytes', digits(bytes + #records))
if producer ~= '' then
  call('HSET', STAMPS, producer, struct.pack('>ddd', epoch, sequence, offset))
  call('ZADD', SEEN, digits(offset), producer)
  if not stamp and call('ZCARD', SEEN) > ${maxProducers} then call('HDEL', STAMPS, call('ZPOPMIN', SEEN)[1]) end
end
if settings.retentionMs then call('PEXPIRE', BATCHES, digits(settings.retentionMs)) end
-- Readers look by themselves too: a user without the channel must not fail an append that is stored.
redis.pcall('PUBLISH', channel, '')
return { 'ok', digits(offset) }
`

/** ARGV: offset, bytes. -> next, high watermark, (offset, time, records)... */
const read = `
local offset, room = tonumber(ARGV[3]), tonumber(ARGV[4])
if offset < start then return { 'compacted', digits(start) } end
if offset > next then return { 'future-revision', digits(next) } end
local reply, count = { 'ok', '', digits(next) }, 1
while offset < next and room > 0 and #reply < 3000 do
  for _, batch in ipairs(batchesFrom(offset, count)) do
    if room <= 0 then break end
    table.insert(reply, digits(batch.offset))
    table.insert(reply, digits(batch.time))
    table.insert(reply, batch.records)
    offset, room = batch.after, room - #batch.records
    count = math.min(32, math.ceil(room / #batch.records))
  end
end
reply[2] = digits(offset)
return reply
`

/** -> start, high watermark, bytes */
const state = `
local first = batchesFrom(start, 1)[1]
return { 'ok', digits(start), digits(next), digits(first and bytes - first.bytesBefore or 0) }
`

/** ARGV: time. -> offset */
const offsetAt = `
local wanted = tonumber(ARGV[3])
return { 'ok', digits(firstThat(function(batch) return batch.time >= wanted end)) }
`

/** ARGV: offset. */
const trim = `
local offset = tonumber(ARGV[3])
if offset > next then return { 'future-revision', digits(next) } end
trim(offset)
return { 'ok' }
`

/** Deletes the batches beyond the topic's retention. The newest is never deleted for its size. */
const retain = `
local oldest, room = nowMs() - (settings.retentionMs or math.huge), settings.retentionBytes or math.huge
trim(firstThat(function(batch) return batch.time >= oldest and (bytes - batch.bytesBefore <= room or batch.after == next) end))
return { 'ok' }
`

/** KEYS: the topics, then each partition's stream. ARGV: name, settings. */
const create = `
local known, wanted = settings, cjson.decode(ARGV[2])
known = known and cjson.decode(known)
if known and known.partitions ~= wanted.partitions then return { 'conflict', tostring(known.partitions) } end
redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])
if known and known.retentionMs ~= wanted.retentionMs then
  for i = 2, #KEYS do
    if wanted.retentionMs then redis.call('PEXPIRE', KEYS[i], string.format('%.0f', wanted.retentionMs)) else redis.call('PERSIST', KEYS[i]) end
  end
end
return { 'ok' }
`

/** KEYS: the topics, then all keys that the topic may have. ARGV: name. */
const remove = `
if not settings then return { 'not-found' } end
redis.call('UNLINK', unpack(KEYS, 2))
redis.call('HDEL', TOPICS, ARGV[1])
return { 'ok' }
`

export const topicScripts = {
  // It also runs when the memory is full, because a shorter retention makes room.
  create: script('create', evenIfFull, lookUp, unlessSealed, create),
  topics: script('topics', evenIfFull, lookUp, "return { 'ok', redis.call('HVALS', TOPICS) }"),
  remove: script('remove', evenIfFull, lookUp, remove),
  append: script('append', needsRoom, partition, unlessSealed, append),
  read: script('read', evenIfFull, partition, read),
  state: script('state', evenIfFull, partition, state),
  offsetAt: script('offsetAt', evenIfFull, partition, offsetAt),
  trim: script('trim', evenIfFull, partition, trim),
  retain: script('retain', evenIfFull, partition, retain),
} as const
