// How Redis stores a queue. The comment on `layout` lists its keys.
import { storedStates } from '../../../../../core/contracts/job-store.ts'
import { jobRecordStart } from '../../../../../engines/redis/scripts/job-keys.ts'

/** The `struct.pack` formats of a job's record (see `recordOf`) and of an event: id, from, to, attempts, text. */
export const recordFormat = `${jobRecordStart}sBi4ddddddI4I4bB`
export const eventFormat = '>sBBds'
export const maxEventBytes = 4 * 1024 * 1024

// Lua for whether a caller chose the id. Althing generates numbers, UUIDs of version 7, and the ids of workflows' jobs.
// Those stay out of the index of ids, which saves most jobs two writes.
export const isChosenId = (queue: string, id: string): string =>
  `not (#${id} == 36 and string.find(${id}, '^%x+%-%x+%-7')) and string.find(${id}, '%D') and not string.find(${queue}, '^transactions%%2F')`

// The Lua that reads and writes a queue's Redis keys, which the other scripts build on. `q` is a queue as `queueOf`
// loads it. Its keys begin with `{STORE}:queues/NAME/`, so they share the store's slot. `{STORE}:queues` lists the
// names.
//
//     head      string  counts, settings and counters, as MessagePack
//     jobs      hash    id -> record
//     texts     hash    id -> body, id/ -> note: a claim rewrites neither
//     ids       zset    the ids that callers chose, for a search by prefix
//     STATE     zset    (priority or time, order, id); `waiting` has only the jobs without a key
//     keyed     zset    the same for waiting jobs with a key
//     lanes     zset    (key, priority, order, id) of those
//     held      zset    (worker, 0, order, id) of active jobs
//     keys, turns, parked: see turns.ts
//     meta      hash
//     events    stream  one entry for each call
//
// All scores are 0, and members sort as bytes. Writes are buffered, so a batch costs a few commands however large.
export const layout = String.raw`
-- META is the key {STORE}:meta, and "call" is redis.call.
local QUEUES = string.sub(META, 1, -5) .. 'queues'
local pack, unpackStruct, sub, min, max = struct.pack, struct.unpack, string.sub, math.min, math.max
local states = { '${storedStates.join("', '")}' }
local stateCodes = { ${storedStates.map((state, i) => `${state} = ${i + 1}`).join(', ')}, removed = ${storedStates.length + 1} }
local ended = { completed = true, cancelled = true, dead = true }
local recordFormat = '${recordFormat}'
-- Lua's unpack has a small stack.
local argumentsMax, pageBytesMax = 2000, 4194304
local queues, jobsSeen = {}, 0

local function callInPieces(command, key, list)
  for first = 1, #list, argumentsMax do call(command, key, unpack(list, first, min(first + argumentsMax - 1, #list))) end
end

local function queueOf(name)
  if queues[name] then return queues[name] end
  local prefix = QUEUES .. '/' .. name .. '/'
  local stored = call('GET', prefix .. 'head')
  local head = stored and cmsgpack.unpack(stored) or {
    counts = { 0, 0, 0, 0, 0, 0, 0 }, retrying = { 0, 0 }, prioritized = 0, keyed = 0, added = 0, completed = 0, failed = 0,
    stamp = 0, order = 0, turn = 0, number = 0, token = tonumber(call('HGET', META, 'droppedToken') or 0),
    limits = '{}', limitsVersion = 0, heldUntil = 0, starts = { 0 }, spared = {}, eventBytes = 0, forgotten = 0,
  }
  queues[name] = { name = name, prefix = prefix, head = head, isNew = not stored, limits = head.limits == '{}' and {} or cjson.decode(head.limits),
    jobs = {}, keys = {}, touched = {}, writes = {}, events = {}, ended = {} }
  return queues[name]
end

-- Buffers a write to a queue's key. A text sets a hash field, true adds a zset member, and false removes either.
local function write(q, part, name, value)
  local writes = q.writes[part]
  if not writes then
    writes = {}
    q.writes[part] = writes
  end
  writes[name] = value
end

-- Sends the buffered writes of one key, and returns that key.
local function flushed(q, part)
  local key, writes = q.prefix .. part, q.writes[part]
  if not writes then return key end
  q.writes[part] = nil
  local isHash = part == 'jobs' or part == 'texts' or part == 'keys' or part == 'meta'
  local set, gone, n = {}, {}, 0
  for name, value in pairs(writes) do
    if not value then gone[#gone + 1] = name
    elseif isHash then set[n + 1], set[n + 2], n = name, value, n + 2
    else set[n + 1], set[n + 2], n = '0', name, n + 2 end
  end
  callInPieces(isHash and 'HDEL' or 'ZREM', key, gone)
  callInPieces(isHash and 'HSET' or 'ZADD', key, set)
  return key
end

local function members(q, part, low, high, most)
  return call('ZRANGEBYLEX', flushed(q, part), low, high, 'LIMIT', '0', most)
end

local function eachField(q, part, names, each)
  for first = 1, #names, argumentsMax do
    local values = call('HMGET', q.prefix .. part, unpack(names, first, min(first + argumentsMax - 1, #names)))
    for i = 1, #values do each(names[first + i - 1], values[i]) end
  end
end

-- 'mark' is the delivery of an active job, and orders the ended ones. 'whenDue' is -1 for the front and 1 for the back.
-- 'starts' says where its start is pending: 1 in the queue's rate, plus 2 in its key's.
local function recordOf(job)
  return pack(recordFormat, job.token, job.worker, job.key, stateCodes[job.state], job.priority, job.attempts, job.version, job.order,
    job.atMs, job.mark, job.uniqueUntil, job.bodyBytes, job.noteBytes, job.whenDue, job.starts)
end

local function jobOf(id, record)
  local token, worker, key, state, priority, attempts, version, order, atMs, mark, uniqueUntil, bodyBytes, noteBytes, whenDue, starts =
    unpackStruct(recordFormat, record)
  return { id = id, token = token, worker = worker, key = key, state = states[state], priority = priority, attempts = attempts, version = version,
    order = order, atMs = atMs, mark = mark, uniqueUntil = uniqueUntil, bodyBytes = bodyBytes, noteBytes = noteBytes, whenDue = whenDue, starts = starts }
end

local function idOfMember(member) return sub(member, 17) end
local function idOfGiven(given) return given.id end

-- Fills q.jobs for each item that has an id: false where there is no such job.
local function loadJobs(q, items, idOf)
  local jobs, ids = q.jobs, {}
  for i = 1, #items do
    local id = idOf(items[i])
    if id and jobs[id] == nil then ids[#ids + 1] = id end
  end
  jobsSeen = jobsSeen + #items
  eachField(q, 'jobs', ids, function(id, record) jobs[id] = record and jobOf(id, record) end)
end

local function jobAt(q, id)
  if q.jobs[id] == nil then loadJobs(q, { id }, tostring) end
  return q.jobs[id]
end

-- A job's member in its state's zset: two doubles (16 bytes) and the id. Offsets keep them positive, to sort as bytes.
local function memberOf(job)
  local state, first = job.state, 0
  if state == 'waiting' then first = 2 ^ 31 - job.priority
  elseif state ~= 'active' and job.atMs > 0 then first = job.atMs end
  return pack('>ddc0', first, ended[state] and job.mark or 2 ^ 52 + job.order, job.id)
end

-- Packs jobs for a reply: the id, record, body and note of each, in one string.
local function shown(q, jobs)
  local texts, names, parts = {}, {}, {}
  local unsent, records = q.writes.texts or texts, q.writes.jobs or {}
  local function want(name)
    texts[name] = unsent[name]
    if not texts[name] then names[#names + 1] = name end
  end
  for _, job in ipairs(jobs) do
    if job.bodyBytes > 0 then want(job.id) end
    if job.noteBytes > 0 then want(job.id .. '/') end
  end
  eachField(q, 'texts', names, function(name, text) texts[name] = text end)
  for i, job in ipairs(jobs) do
    local id, n = job.id, 5 * i
    parts[n - 4], parts[n - 3], parts[n - 2] = id, '\0', records[id] or recordOf(job)
    parts[n - 1], parts[n] = texts[id] or '', job.noteBytes > 0 and texts[id .. '/'] or ''
  end
  return table.concat(parts)
end
`
