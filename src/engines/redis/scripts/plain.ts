// The Lua scripts for plain keys: the Redis keys without history that hold caches, rate limits and web sessions.
import { script } from '../script.ts'
import { jobKeys } from './job-keys.ts'

/**
 * Applies one client's batch of writes to one partition. A retry of the last batch is answered from the session. The
 * head has the partition's revision, that of its last notice, and its last token. Revisions are microseconds of the
 * server's clock, so they keep growing if the head is evicted or lost.
 *
 * KEYS: head, session, and the key of each step that has one.
 * ARGV: channel, partition, batch, lowest token, and for each write its steps and ''. A step is a letter with a
 * number, then a text. The letters are (p)ut, (d)elete, e(x)pire, (e)xpect a revision, expect a (m)ember, (a)dd or
 * (r)emove one; and, without a key, (N)otify, next (T)oken, check a (F)ence and check room to (G)row. Each write
 * returns { revision, results... }, { 0 } if a condition failed, { -1 } if there is no room, or { -2, n } if fence n
 * has ended.
 */
export const writeScript = script(
  'plainWrite',
  String.raw`
local HEAD, SESSION, call, sub, format = KEYS[1], KEYS[2], redis.call, string.sub, string.format
local stored, batch = call('MGET', HEAD, SESSION), tonumber(ARGV[3])
if stored[2] then
  local last, answer = cmsgpack.unpack(stored[2])
  if last == batch then return answer end
  if last > batch then return redis.error_reply('ALTHINGLATE a later batch came first') end
end
local revision, noticed, token = struct.unpack('>ddd', stored[1] or string.rep('\0', 24))
local time = call('TIME')
local now = time[1] * 1000000 + time[2]
local notices, answer = { ARGV[2] .. format(' %d', noticed) }, {}
-- Only a script's first write is refused for lack of room. A deletion never is.
local tried = redis.pcall('SET', SESSION, '\0', 'PX', '1000')
local isFull = tried.err ~= nil
if isFull then
  if sub(tried.err, 1, 3) ~= 'OOM' then return tried end
  call('DEL', SESSION)
end

local function tokenOf(key)
  local META = sub(HEAD, 1, -5) .. 'meta'${jobKeys}
  local head = call('HGET', HEAD .. 's', key) or jobHeadOf(key)
  return head and struct.unpack('>d', head)
end

local at, keyAt = 5, 2
while at <= #ARGV do
  revision = math.max(revision + 1, now)
  local reply, fences = { revision }, 0
  while ARGV[at] ~= '' do
    local op, number, text = sub(ARGV[at], 1, 1), sub(ARGV[at], 2), ARGV[at + 1]
    at = at + 2
    if string.byte(op) > 90 then keyAt = keyAt + 1 end
    local key = KEYS[keyAt]
    if reply[1] <= 0 then -- The write is refused, and its remaining steps are skipped.
    elseif op == 'G' then
      if isFull then reply = { -1 } end
    elseif op == 'p' and number == '' then call('SET', key, struct.pack('>d', revision) .. text)
    elseif op == 'p' then call('SET', key, struct.pack('>d', revision) .. text, 'PX', number)
    elseif op == 'd' then reply[#reply + 1] = call('DEL', key)
    elseif op == 'N' then noticed, notices[#notices + 1] = revision, format('%d ', revision) .. text
    elseif op == 'e' then
      local start = call('GETRANGE', key, '0', '7')
      if (#start == 8 and struct.unpack('>d', start) or 0) ~= tonumber(number) then reply = { 0 } end
    elseif op == 'm' then
      if not call('ZSCORE', key, text) then reply = { 0 } end
    elseif op == 'a' then
      call('ZREMRANGEBYSCORE', key, '-inf', format('(%d', now / 1000 - 1000))
      call('ZADD', key, format('%d', now / 1000 + number), text)
      if call('PTTL', key) < number + 1000 then call('PEXPIRE', key, format('%d', number + 1000)) end
    elseif op == 'r' then call('ZREM', key, text)
    elseif op == 'x' then call('PEXPIRE', key, number)
    elseif op == 'T' then
      token = math.max(token, tonumber(ARGV[4])) + 1
      reply[#reply + 1] = token
    elseif op == 'F' then
      if tokenOf(text) ~= tonumber(number) then reply = { -2, fences } end
      fences = fences + 1
    end
  end
  at, answer[#answer + 1] = at + 1, reply
end
call('SET', HEAD, struct.pack('>ddd', revision, noticed, token))
call('SET', SESSION, cmsgpack.pack(batch, answer), 'PX', '900000')
if #notices > 1 then redis.pcall('PUBLISH', ARGV[1], table.concat(notices, '\n')) end
return answer
`,
)

/**
 * Takes rate limit tokens by GCRA: each key holds the microsecond at which its bucket is full again. It needs no
 * session, since a retry can only waste tokens. ARGV: one JSON list of requests. For each key it returns the tokens
 * taken, the microseconds until the bucket is full, and the key's value.
 */
export const takeScript = script(
  'plainTake',
  `local call, floor, min, format = redis.call, math.floor, math.min, string.format
local time, answer = call('TIME'), {}
local now = time[1] * 1000000 + time[2]
for i, request in ipairs(cjson.decode(ARGV[1])) do
  local calls, every, wanted, unused, state, mode = unpack(request)
  local stored = call('GET', KEYS[i]) or '0'
  local fullAt, each = tonumber(stored), every / calls
  if fullAt == state then fullAt = fullAt - floor(unused * each) end
  -- The suffix .0 tells an overdraft from a clock that was set back.
  local debt = min(string.sub(stored, -2) == '.0' and 2 * every or every, math.max(0, fullAt - now))
  local taken = min(wanted, math.max(0, floor((every - debt) / each + 1e-6)))
  -- Mode 1 is 'all', and 2 is 'force'.
  if mode == 2 then taken = wanted elseif mode == 1 and taken < wanted then taken = 0 end
  debt = math.max(0, min(2 * every, debt + floor(taken * each)))
  call('SET', KEYS[i], format(debt > every and '%d.0' or '%d', now + debt), 'PX', format('%d', debt / 1000 + 2))
  answer[i] = { taken, debt, now + debt }
end
return answer
`,
)

/** Reads a partition's head. A missing head begins at the present, so that no listener takes it for an old one. */
export const headScript = script(
  'plainHead',
  `#!lua flags=allow-oom
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
redis.call('SET', KEYS[1], struct.pack('>ddd', now, now, 0), 'NX')
return redis.call('GET', KEYS[1])
`,
)

/** KEYS: any key on the node. ARGV: cursor, pattern. Returns { the node's run id or that key, { cursor, keys } }. */
export const scanScript = script(
  'plainScan',
  `local info = redis.pcall('INFO', 'server')
return { type(info) == 'string' and string.match(info, 'run_id:(%w+)') or KEYS[1], redis.call('SCAN', ARGV[1], 'MATCH', ARGV[2], 'COUNT', '1000') }`,
)
