// The Lua scripts for the store's upkeep: they renew and expire leases, and compact and purge the history.
// `prelude.ts` describes the Redis keys and `skips`. There, `enter()` checks the store and loads its revisions,
// `refresh()` reads the clock and notices a restart, and `take()` reads the next argument.

/**
 * Functions that free history. `saveHistory` stores the compact and purged revisions, and `purgeUpTo` deletes old
 * versions. `boundHistory` limits the history's bytes. It runs with each write, as a timer cannot keep up with large
 * values. `retired` counts the bytes of history since its last slice.
 */
export const purging = String.raw`
local function saveHistory()
  local floor = skips and skips.floor or 0
  call('HSET', META, 'compacted', digits(math.max(compacted, floor)), 'purged', digits(math.max(purged, floor)))
  if not skips then return end
  while skips.gaps[1] and skips.gaps[1][2] <= skips.cleared do table.remove(skips.gaps, 1) end
  skips.compacted, skips.purged = compacted, purged
  if skips.gaps[1] then call('HSET', META, 'skips', cmsgpack.pack(skips)) else call('HDEL', META, 'skips') end
end

-- A stored purged may lie beyond the last skip, while the entries before the skip remain.
local function clearedUpTo()
  return skips and skips.cleared < skips.floor and skips.cleared or purged
end

local function purgeUpTo(target, most)
  local cleared = 0
  while clearedUpTo() < target and cleared < most do
    local number = math.max(pastGap(clearedUpTo()), clearedUpTo() + 1)
    eachChange(call('HGET', LOG, digits(number)) or '', 1, function(key, before)
      if before > 0 then call('HDEL', DATA, field(before, key)) end
      cleared = cleared + 1
    end)
    call('HDEL', LOG, digits(number))
    compacted, purged = math.max(compacted, number), math.max(purged, number)
    if skips then skips.cleared = number end
  end
  saveHistory()
end

-- The history is counted in slices of (last revision, bytes), newest first. keepBytes 0: no bound; -1: the default.
local function boundHistory(keepBytes)
  if keepBytes == 0 or retired < math.max(262144, keepBytes / 256) then return end
  if keepBytes < 0 then
    local info = serverInfo('memory')
    -- A limit that the server does not tell is at least what it uses, or the 30 MB of the smallest hosted plans.
    local max = tonumber(string.match(info, '\nmaxmemory:(%d+)'))
      or math.max(30000000, tonumber(string.match(info, '\nused_memory:(%d+)') or 0))
    keepBytes = math.min(67108864, max > 0 and max / 10 or math.huge)
  end
  local slices, total = struct.pack('>dd', revision, retired) .. (call('HGET', META, 'slices') or ''), retired
  for position = 17, #slices, 16 do
    local last, bytes = struct.unpack('>dd', slices, position)
    total = total + bytes
    if total > keepBytes then
      compacted, slices = math.max(compacted, last), string.sub(slices, 1, position - 1)
      purgeUpTo(last, 20000)
      break
    end
  end
  local every = math.max(1, math.floor(keepBytes / retired / 4))
  mustWakeAll = call('HINCRBY', META, 'sliceCount', 1) >= every
  if mustWakeAll then call('HDEL', META, 'sliceCount') end
  call('HSET', META, 'slices', slices, 'retired', '0')
end
`

/**
 * Renews leases. ARGV: store, leases. Returns the TTL of each, or 0 if it is missing or has expired. A lease from an
 * earlier "lease epoch", which a restart ends, does not count as expired.
 */
export const keepAliveMain = String.raw`
enter()
refresh()
local answer = {}
for i = at + 1, #ARGV do
  local lease = ARGV[i]
  local record = call('HGET', LEASES, lease)
  local ttl = 0
  if record then
    local length, since = struct.unpack('>dd', record)
    if since ~= leaseEpoch or tonumber(call('ZSCORE', EXPIRY, lease)) > now then
      ttl = length
      call('ZADD', EXPIRY, digits(now + ttl + 1), lease)
      if since ~= leaseEpoch then call('HSET', LEASES, lease, struct.pack('>dd', ttl, leaseEpoch)) end
    end
  end
  answer[#answer + 1] = ttl
end
return answer
`

/**
 * Ends expired leases at one revision, with at most `keysMax` keys unless a single lease has more. A lease from
 * before a restart or a gap in sweeps (an earlier "lease epoch") is extended instead. Every short-lived client begins
 * such an epoch, so a lease is extended only once between renewals; see
 * docs/design/leases-and-outages.md#leases-when-no-client-is-running. Any client may call it.
 *
 * ARGV: store, channel, most leases, the epoch of the client's first sweep or '', bytes of history.
 * Returns { lease epoch, milliseconds until the next lease expires, if there is one }.
 */
export const sweepMain = String.raw`
enter()
local keysMax = 5000
local channel, most = take(), takeNumber()
refresh()
local isNewcomer = (takeNumber() or leaseEpoch) == leaseEpoch
if now - seen >= 1000 then
  seen = now
  call('HSET', META, 'seen', digits(seen))
end
local due = call('ZRANGEBYSCORE', EXPIRY, '-inf', digits(now), 'LIMIT', 0, most)
local before, keys, isCut = revision, 0, #due == most
for _, lease in ipairs(due) do
  local record = call('HGET', LEASES, lease)
  local length, since = struct.unpack('>dd', record)
  -- An extension appends the new end to the record. Any renewal moves the end away from it.
  local wasExtended = #record > 16 and struct.unpack('>d', record, 17) == tonumber(call('ZSCORE', EXPIRY, lease))
  if since ~= leaseEpoch and not (isNewcomer and wasExtended) then
    call('ZADD', EXPIRY, digits(now + length + 1), lease)
    call('HSET', LEASES, lease, struct.pack('>ddd', length, leaseEpoch, now + length + 1))
  else
    local count = keysOf(tonumber(lease))
    if keys > 0 and keys + count > keysMax then
      isCut = true
      break
    end
    keys = keys + count
    endLease(tonumber(lease))
  end
end
local hasChanged = commit()
boundHistory(tonumber(take() or 0))
if hasChanged or mustWakeAll then
  call('HSET', META, 'revision', digits(revision))
  announceChanges(channel)
end
if isCut then return { leaseEpoch, 20 } end
local first = call('ZRANGE', EXPIRY, 0, 0, 'WITHSCORES')
return { leaseEpoch, first[2] and math.max(0, tonumber(first[2]) - now) }
`

/** Compacts. ARGV: store, revision. Returns { compacted } or a refusal. `purgeMain` frees the data afterwards. */
export const compactMain = String.raw`
enter()
local wanted = takeNumber()
if wanted > revision then return { 'future-revision', wanted, revision } end
if wanted > compacted then
  compacted = wanted
  saveHistory()
end
return { compacted }
`

/**
 * Frees one piece of the compacted history. It waits `graceMs` after the compaction, so that watches that are up to
 * date can still read it. ARGV: store, most changes, graceMs. Returns whether there is more to free, now or soon.
 */
export const purgeMain = String.raw`
enter()
local most, graceMs = takeNumber(), takeNumber()
readClock()
local wanted = call('HMGET', META, 'purgeTarget', 'purgeSince')
local target, since = tonumber(wanted[1] or '0'), tonumber(wanted[2] or '0')
if clearedUpTo() >= target then
  if clearedUpTo() >= compacted then return 0 end
  call('HSET', META, 'purgeTarget', digits(compacted), 'purgeSince', digits(now))
  return 1
end
if now - since < graceMs then
  -- A clock that was set back must not keep the history for ever.
  if now < since then call('HSET', META, 'purgeSince', digits(now)) end
  return 1
end
purgeUpTo(target, most)
return clearedUpTo() < target and 1 or 0
`

/**
 * Records the newest revision with the time, and compacts by count and by age. A limit of 0 is off. By count, it
 * compacts down to the limit once there are 1.5 times as many revisions.
 * ARGV: store, revisions to keep, milliseconds to keep. Returns the compact revision.
 */
export const markMain = String.raw`
enter()
local keepRevisions, keepMs = takeNumber(), takeNumber()
readClock()
local wanted = 0
if keepRevisions > 0 and compacted < revisionBefore(keepRevisions * 1.5) then wanted = revisionBefore(keepRevisions) end
if keepMs > 0 and call('TYPE', MARKS).ok ~= 'list' then
  call('ZADD', MARKS, 'NX', digits(now), digits(revision))
  local old = call('ZREVRANGEBYSCORE', MARKS, digits(now - keepMs), '-inf', 'LIMIT', 0, 1)[1]
  if old then
    wanted = math.max(wanted, tonumber(old))
    call('ZREMRANGEBYSCORE', MARKS, '-inf', '(' .. call('ZSCORE', MARKS, old))
  end
end
if wanted > compacted then
  compacted = wanted
  saveHistory()
end
return compacted
`

/**
 * Reads a page of leases. ARGV: store, HSCAN cursor, and optionally the only ids to read.
 * Returns the cursor, and for each lease { id, ttl, milliseconds left, number of keys, its keys if they fit }.
 */
export const leasesMain = String.raw`
enter()
readClock()
local room, cursor = 5000, take()
local found = at < #ARGV and { '0', {} } or call('HSCAN', LEASES, cursor, 'COUNT', 500)
for i = at + 1, #ARGV do
  local record = call('HGET', LEASES, ARGV[i])
  if record then
    table.insert(found[2], ARGV[i])
    table.insert(found[2], record)
  end
end
local answer = { found[1] }
local isAnew = isStale()
for i = 1, #found[2], 2 do
  local lease = tonumber(found[2][i])
  local length, since = struct.unpack('>dd', found[2][i + 1])
  local left = length
  if not isAnew and since == leaseEpoch then left = math.max(0, tonumber(call('ZSCORE', EXPIRY, found[2][i])) - now) end
  local count, keys = keysOf(lease), {}
  if count <= room then
    local low, high = leaseBounds(lease)
    for k, member in ipairs(call('ZRANGEBYLEX', OWNED, low, high)) do keys[k] = string.sub(member, 9) end
    room = room - count
  end
  answer[#answer + 1] = { lease, length, left, count, keys }
end
return answer
`

/** Reads the keys of one lease. ARGV: store, lease. */
export const leaseKeysMain = String.raw`
enter()
local low, high = leaseBounds(takeNumber())
local keys = {}
for i, member in ipairs(call('ZRANGEBYLEX', OWNED, low, high)) do keys[i] = string.sub(member, 9) end
return keys
`

/** `skipTo` jumps to a higher revision, and records the gap in `skips`. */
const skipping = String.raw`
local function skipTo(wanted, dropsHistory)
  if skips and purged > skips.floor then table.insert(skips.gaps, { skips.floor, purged }) end
  skips = skips or { gaps = {}, cleared = purged }
  table.insert(skips.gaps, { revision, wanted })
  skips.floor = wanted
  if dropsHistory then compacted, purged = wanted, wanted end
  call('HSET', META, 'revision', digits(wanted))
  saveHistory()
end
`

/** Skips ahead to a revision. ARGV: store, revision. */
export const skipMain = String.raw`${skipping}
enter(false, true)
refresh()
local wanted = takeNumber()
if wanted > revision then skipTo(wanted, true) end
`

/**
 * Keeps fencing tokens rising on a server that may have lost writes; see docs/design/restores.md#redis-skips-revisions.
 * After a restart or failover, other scripts fail until this has run. ARGV: store, whether the server is unsafe, the
 * highest revision seen.
 */
export const protectMain = String.raw`${skipping}
enter(false, true)
refresh()
local known, info = call('HGET', META, 'tokenRun'), serverInfo('persistence', 'replication')
local isUnsafe = take() == 'true' or string.find(info, 'aof_enabled:0') or string.find(info, 'second_repl_offset:%d')
local highest = math.max(revision, takeNumber())
-- Data may have no mark. Its epoch then tells whether it came to this server in the last ten minutes.
local isMoved = known ~= run and (known or call('LLEN', EPOCHS) > 1 and now / 1000 - string.match(epoch, ':(%d+)') < 600)
-- After a loss that was noticed late, a revision may already name two different changes.
local isLost = known == 'lost' or highest > revision
local target
if isLost or isMoved and isUnsafe then
  -- An earlier skip may be lost too, so the target follows the clock: 100 revisions for each millisecond since 2025.
  target = math.max(highest + 1e9, (now - 1735689600000) * 100)
elseif known and known ~= run then
  -- A restart looks like a restore, whose data is older. So the step follows the data's age, and a restart keeps tokens small.
  target = revision + 10000 + math.max(0, now - (call('HGET', META, 'seenBefore') or now))
end
if target then
  skipTo(target, isLost)
  call('HSET', META, 'lostAfter', digits(revision), 'lostUntil', digits(target))
end
if known ~= run then
  call('HSET', META, 'tokenRun', run)
  call('HDEL', META, 'seenBefore')
end
`
