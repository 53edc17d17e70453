// The Lua for rate limits. A sliding window of job starts is `{ pending, time, count, time, count, ... }`, where each
// time is the end of a twentieth of the window. Pending starts count, but do not age yet.
export const rates = String.raw`
-- Drops the expired starts, and returns when the next start is allowed.
local function freeAt(starts, rate)
  if not rate then return now end
  -- An earlier, longer window may have rounded a start far into the future.
  for i = 2, #starts, 2 do starts[i] = math.min(starts[i], now + rate.perMs / 20) end
  while starts[2] and starts[2] + rate.perMs <= now do
    table.remove(starts, 2)
    table.remove(starts, 2)
  end
  local count = starts[1]
  if count >= rate.max then return math.ceil(now + rate.perMs) end
  for i = #starts, 3, -2 do
    count = count + starts[i]
    if count >= rate.max then return math.ceil(starts[i - 1] + rate.perMs) end
  end
  return now
end

-- Moves one pending start into the current twentieth of the window.
local function beginAging(starts, rate)
  starts[1] = max(0, starts[1] - 1)
  local partMs, n = rate and rate.perMs / 20 or 1, #starts
  local time = (math.floor(now / partMs) + 1) * partMs
  if n > 1 and starts[n - 1] >= time then starts[n] = starts[n] + 1
  else starts[n + 1], starts[n + 2] = time, 1 end
end

local function heldUntil(q)
  return max(q.head.heldUntil, freeAt(q.head.starts, q.limits.rate))
end
`

// The Lua that decides which job key goes next. A claim never walks over keys that cannot start a job. `q` is a
// loaded queue, and `members` and `write` access its Redis keys (`layout.ts`):
//
//     keys      hash   key -> its active and retrying jobs, its starts, and its member of one of these:
//     turns     zset   (priority of its first job, turn, key)
//     parked    zset   (version of the limits, when to look again, key): new limits make all of them due
export const turns = String.raw`
local never = 2 ^ 53

-- Returns a new version number. These follow the clock, so they do not repeat after a drop or after lost writes.
local function nextStamp(q)
  local stamp = max(q.head.stamp + 1, now * 1000)
  q.head.stamp, q.isChanged = stamp, true
  return stamp
end

local function keyRate(q)
  return q.limits.perKey and q.limits.perKey.rate
end

-- Returns the state of a job key, and marks it as changed. settleKeys stores all such keys.
local function touch(q, name)
  local key = q.keys[name]
  if not key then
    local stored = call('HGET', q.prefix .. 'keys', name)
    key = stored and cmsgpack.unpack(stored) or { active = 0, retrying = 0, starts = { 0 } }
    q.keys[name] = key
  end
  if not key.isTouched then key.isTouched, q.touched[#q.touched + 1] = true, name end
  return key
end

local function keyFreeAt(q, key)
  local concurrency = q.limits.perKey and q.limits.perKey.concurrency
  if concurrency and (key.active >= concurrency or (concurrency == 1 and key.retrying > 0)) then return never end
  return freeAt(key.starts, keyRate(q))
end

local function firstOfKey(q, name)
  local member = members(q, 'lanes', '[' .. name .. '\0', '(' .. name .. '\1', '1')[1]
  return member and sub(member, #name + 2)
end

-- Returns the zset in which the key belongs now, if any, and its member there.
local function placeOfKey(q, name, key)
  local first, rate, time = firstOfKey(q, name), keyRate(q), now
  if first then time = keyFreeAt(q, key)
  -- A key without jobs is kept for as long as its starts count.
  elseif rate and key.starts[2] then time = math.ceil(key.starts[#key.starts - 1] + rate.perMs) end
  key.turn = first and time <= now and (key.turn or nextStamp(q)) or nil
  if key.turn then return 'turns', sub(first, 1, 8) .. pack('>dc0', key.turn, name) end
  if time > now then return 'parked', pack('>ddc0', q.head.limitsVersion, time, name) end
end

local function settleKeys(q)
  if #q.touched == 0 then return end
  for _, name in ipairs(q.touched) do
    local key = q.keys[name]
    if key.part then write(q, key.part, key.member, false) end
    key.isTouched, key.part, key.member = nil, placeOfKey(q, name, key)
    if key.part then write(q, key.part, key.member, true) end
    write(q, 'keys', name, (key.part or key.active + key.retrying > 0) and cmsgpack.pack(key))
  end
  q.touched, q.isChanged, q.head.hasKeys = {}, true, true
end
`
