import { serverInfo } from './server-info.ts'

/**
 * The Lua with which every script begins. A store is ten Redis keys that share a hash tag, and so a Cluster slot:
 *
 * - META (hash): the store's id, its newest, compact and purged revisions, and the server that it was last on.
 * - INDEX (zset): the existing keys, in byte order.
 * - HEADS (hash): key -> create revision, mod revision, version, lease.
 * - DATA (hash): (mod revision, key) -> create revision, version, lease, value. It also holds past versions.
 * - LOG (hash): revision -> its changes, each as (key, previous mod revision, put or delete).
 * - LEASES (hash): lease -> TTL, lease epoch.
 * - EXPIRY (zset): leases by their expiry, in milliseconds of the server's clock.
 * - OWNED (zset): (lease, key), in byte order.
 * - EPOCHS (list): the name and first revision of each epoch of the history.
 * - MARKS (zset): the newest revision at past times, for compaction by age.
 *
 * After revisions were skipped, `compacted` and `purged` in META never precede the skip. The field `skips` has the
 * true values: { gaps = { { from, to }, ... }, floor = the last gap's end, compacted, purged, cleared = how far LOG
 * is deleted }.
 *
 * `enter()` loads META into the script's variables. `run` is the id of the server's process, `seen` the last time at
 * which a client read its clock, and `retired` the bytes of recent history. `take()` reads the next argument.
 *
 * A stored version never changes, so a read in several steps at one revision is consistent. Numbers are packed as
 * doubles, which hold every integer up to 2^53 and sort as bytes. The scripts avoid Lua's order of strings, which
 * follows the server's locale, and its `tostring`, which loses digits past 10^14.
 */
export const prelude = String.raw`
local META, INDEX, HEADS, DATA, LOG = KEYS[1], KEYS[2], KEYS[3], KEYS[4], KEYS[5]
local LEASES, EXPIRY, OWNED, EPOCHS, MARKS = KEYS[6], KEYS[7], KEYS[8], KEYS[9], KEYS[10]
local call = redis.call${serverInfo}
local at = 0
local run, storedRun, epoch, leaseEpoch, seen, now
local revision, compacted, purged, nextLease, retired, skips

local function take()
  at = at + 1
  return ARGV[at]
end

local function takeNumber()
  return tonumber(take())
end

local function fail(code, message)
  error({ err = code .. ' ' .. message })
end

local function digits(number)
  return string.format('%.0f', number)
end

-- The field of a version in DATA, the member of a key in OWNED.
local function field(number, key)
  return struct.pack('>d', number) .. key
end

-- On a server that may evict any key, four parts hold an extra empty member, and so are never absent.
local function isWhole()
  local leases, owned = call('HLEN', LEASES), call('ZCARD', OWNED)
  return call('HLEN', HEADS) == call('ZCARD', INDEX) + 1 and call('HLEN', DATA) * call('HLEN', LOG) * call('LLEN', EPOCHS) * owned > 0
    and leases == call('ZCARD', EXPIRY) and (leases > 0 or owned == 1)
end

-- On a primary only, and in the store that the caller means. Learning the server's run takes half of the time.
local function enter(isWithoutRun, isProtecting)
  local info = isWithoutRun and serverInfo('replication') or serverInfo('server', 'replication')
  if not string.find(info, 'role:master', 1, true) then fail('READONLY', 'this server is a replica') end
  if not isWithoutRun then run = string.match(info, 'run_id:(%w+)') end
  local meta = call('HMGET', META, 'id', 'revision', 'compacted', 'purged', 'run', 'epoch', 'leaseEpoch', 'seen', 'nextLease', 'guarded', 'retired', 'tokenRun', 'skips')
  local wanted = take()
  if not meta[1] or (meta[10] and not isWhole()) then fail('ALTHINGGONE', 'the store is not there') end
  if meta[1] ~= wanted then fail('ALTHINGOTHER', meta[1]) end
  if run and meta[12] and meta[12] ~= run and not isProtecting then fail('ALTHINGMOVED', 'the server has changed') end
  revision, compacted, purged = tonumber(meta[2]), tonumber(meta[3]), tonumber(meta[4])
  skips = meta[13] and cmsgpack.unpack(meta[13])
  if skips and compacted <= skips.floor then compacted = skips.compacted end
  if skips and purged <= skips.floor then purged = skips.purged end
  storedRun, epoch, retired = meta[5], meta[6], tonumber(meta[11] or 0)
  leaseEpoch, seen, nextLease = tonumber(meta[7]), tonumber(meta[8]), tonumber(meta[9])
end
`

/**
 * Lua functions for the server's clock and restarts. All leases get their full TTL again if the server is a new
 * process (after a restart or promotion), its clock has jumped, or no client has read the clock for `silentMsMax`. A
 * new process also begins a new epoch of the history, because it may have lost acknowledged writes.
 */
export const timekeeping = String.raw`
local silentMsMax, backMsMax = 5000, 100
local epochsMax = 128
-- Leases that the process before may have granted and forgotten: their ids are not given again, or their holders would renew those of others.
local lostLeasesMax = 1048576

local function readClock()
  local time = call('TIME')
  now = time[1] * 1000 + math.floor(time[2] / 1000)
  return time
end

-- Whether the time of the leases must begin anew before any of them is judged.
local function isStale()
  return storedRun ~= run or now < seen - backMsMax or now - seen > silentMsMax
end

local function beginEpoch(time)
  epoch = run .. ':' .. time[1] .. '.' .. time[2]
  call('RPUSH', EPOCHS, epoch .. ' ' .. digits(revision))
  call('LTRIM', EPOCHS, -epochsMax, -1)
end

local function refresh()
  local time = readClock()
  if not isStale() then return end
  if storedRun ~= run then
    beginEpoch(time)
    nextLease = nextLease + lostLeasesMax
    call('HSET', META, 'seenBefore', digits(seen))
  end
  leaseEpoch, seen, storedRun = leaseEpoch + 1, now, run
  call('HSET', META, 'run', run, 'epoch', epoch, 'leaseEpoch', digits(leaseEpoch), 'seen', digits(seen), 'nextLease', digits(nextLease))
end
`

/** Lua functions that scan the key index in either direction, and walk the change log. */
export const scanning = String.raw`
-- Calls 'each' with the keys between two bounds of the index, in order, until it returns false.
local function scan(low, high, descending, each)
  local piece = 16
  while true do
    local keys
    if descending then keys = call('ZREVRANGEBYLEX', INDEX, high, low, 'LIMIT', 0, piece)
    else keys = call('ZRANGEBYLEX', INDEX, low, high, 'LIMIT', 0, piece) end
    for i = 1, #keys do
      if each(keys[i]) == false then return end
    end
    if #keys < piece then return end
    piece = 256
    if descending then high = '(' .. keys[#keys] else low = '(' .. keys[#keys] end
  end
end

local function headOf(key)
  local head = call('HGET', HEADS, key)
  if not head then return nil end
  return head, struct.unpack('>dddd', head)
end

-- The revision after which LOG continues.
local function pastGap(number)
  for _, gap in ipairs(skips and skips.gaps or {}) do
    if gap[1] <= number and number < gap[2] then number = gap[2] end
  end
  return number
end

-- The revision so many changes ago.
local function revisionBefore(count)
  local number, gaps = revision - count, skips and skips.gaps or {}
  for i = #gaps, 1, -1 do
    if number < gaps[i][2] then number = number - (gaps[i][2] - gaps[i][1]) end
  end
  return number
end

-- Calls 'each' with what a record of LOG says, from a position on, until it returns false.
local function eachChange(record, from, each)
  local position = from
  while position <= #record do
    local key, before, kind, after = struct.unpack('>I4c0dB', record, position)
    if each(key, before, kind == 1, position) == false then return end
    position = after
  end
end
`
