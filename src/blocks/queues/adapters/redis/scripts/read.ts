// The Lua script for all reads of the job store on Redis. Its last line calls one of the functions in `reads`, with a
// loaded queue `q`. Each state's jobs are members of a sorted set, which sort as bytes: see `layout.ts`. `take`
// returns the next argument. The event log is a stream, whose entry ids are a number followed by `-0`.
import { script } from '../../../../../engines/redis/script.ts'
import { prelude, scanning, timekeeping } from '../../../../../engines/redis/scripts/prelude.ts'
import { reading } from '../../../../../engines/redis/scripts/reading.ts'
import { eventFormat, layout } from './layout.ts'
import { rates } from './turns.ts'

const main = String.raw`
local reads = {}

-- Returns { how many of the items fit into a reply, their jobs }.
local function pageOf(q, items, idOf)
  local jobs, bytes, count = {}, 0, 0
  loadJobs(q, items, idOf)
  while count < #items and bytes < pageBytesMax do
    count = count + 1
    local job = q.jobs[idOf(items[count])]
    if job then jobs[#jobs + 1], bytes = job, bytes + job.bodyBytes + job.noteBytes end
  end
  return { count, shown(q, jobs) }
end

function reads.get(q, ids)
  return pageOf(q, ids, tostring)
end

-- Finds the ranks of the members that a query covers. Returns a function that reads them by offset and count.
local function spanOf(q, part, query, cursor)
  local key, prefix = q.prefix .. part, part == 'held' and query.worker .. '\0' or ''
  local function rank(bound) return call('ZLEXCOUNT', key, '-', '(' .. prefix .. bound) end
  local priority = query.state == 'waiting' and query.priority
  local first = rank(priority and pack('>d', 2 ^ 31 - priority.max) or '\0')
  local stop = rank(priority and pack('>d', 2 ^ 31 - priority.min + 1) or '\255')
  if query.isDescending then
    local size = call('ZCARD', key)
    first, stop = size - (cursor == '' and stop or min(stop, rank(cursor))), size - first
  elseif cursor ~= '' then first = max(first, rank(cursor .. '\0')) end
  return function(offset, count)
    if first + offset >= stop then return {} end
    local found = call(query.isDescending and 'ZREVRANGE' or 'ZRANGE', key, first + offset, min(first + offset + count, stop) - 1)
    for i = 1, #found do found[i] = sub(found[i], #prefix + 1) end
    return found
  end
end

-- Reads a page of two spans as if they were one: waiting jobs without and with a key. Each round halves the offset.
local function merged(left, right, query)
  local function isFirst(a, b) return not b or (a and less(a, b) ~= (query.isDescending == true)) end
  local l, r, page = 0, 0, {}
  while l + r < query.offset do
    local step = math.ceil((query.offset - l - r) / 2)
    if isFirst(left(l + step - 1, 1)[1], right(r + step - 1, 1)[1]) then l = l + step else r = r + step end
  end
  local a, b, i, k = left(l, query.limit + 1), right(r, query.limit + 1), 1, 1
  for n = 1, min(#a + #b, query.limit + 1) do
    if isFirst(a[i], b[k]) then page[n], i = a[i], i + 1 else page[n], k = b[k], k + 1 end
  end
  return page
end

-- Returns { jobs, cursor }. It reads one job more than the limit, to learn whether another page follows.
function reads.list(q, query)
  local cursor = take()
  local span = spanOf(q, query.state == 'active' and query.worker and 'held' or query.state, query, cursor)
  local found = query.state == 'waiting' and merged(span, spanOf(q, 'keyed', query, cursor), query) or span(query.offset, query.limit + 1)
  local total = #found
  found[query.limit + 1] = nil
  local page = pageOf(q, found, idOfMember)
  return { page[2], page[1] < total and found[page[1]] or '' }
end

function reads.status(q)
  local head, workers, low = q.head, {}, '-'
  -- Count each worker's active jobs, and skip to the next worker. Members begin with the worker's name and a zero byte.
  while true do
    local member = members(q, 'held', low, '+', '1')[1]
    if not member then break end
    local worker = unpackStruct('s', member)
    low = '(' .. worker .. '\1'
    workers[#workers + 1] = { worker, call('ZLEXCOUNT', q.prefix .. 'held', '[' .. member, low) }
  end
  readClock()
  return { head.counts, head.retrying, { head.added, head.completed, head.failed }, workers, head.limits, call('HGETALL', q.prefix .. 'meta'),
    { now, head.prioritized, head.isPaused and 1 or 0, heldUntil(q) - now, head.number, head.token } }
end

-- Returns the ids with a prefix. The index may still have those of removed jobs, so each is checked.
function reads.ids(q, query)
  local ids = {}
  for _, id in ipairs(members(q, 'ids', '[' .. query.prefix, '(' .. query.prefix .. '\255', '1000')) do
    if #ids < query.limit and jobAt(q, id) then ids[#ids + 1] = id end
  end
  return ids
end

function reads.queues()
  return call('ZRANGE', QUEUES, 0, -1)
end

-- Reads the event log from an entry on. Returns { newest entry, newest trimmed entry, { entry, events }... }.
function reads.events(q, from)
  local newest, bytes = q.head.lastEntry or 0, 0
  local answer = { newest, q.head.forgotten }
  while from <= newest and bytes < pageBytesMax / 4 and #answer < 1000 do
    for _, entry in ipairs(call('XRANGE', q.prefix .. 'events', digits(from), '+', 'COUNT', '16')) do
      from, bytes = tonumber(sub(entry[1], 1, -3)) + 1, bytes + #entry[2][2]
      answer[#answer + 1] = { from - 1, entry[2][2] }
    end
    if bytes == 0 then break end
  end
  return answer
end

local function endIn(events, id)
  local from = string.find(events, id, 1, true) and 1
  while from and from <= #events do
    local each, _, to, _, _, after = unpackStruct('${eventFormat}', events, from)
    if each == id and to >= stateCodes.completed then return sub(events, from, after - 1) end
    from = after
  end
end

-- Searches the log backwards for the event that ends one job. Answers as reads.events does.
function reads.ending(q, query)
  local newest, job = q.head.lastEntry or 0, jobAt(q, query.id)
  local answer = { newest, q.head.forgotten }
  if job and not ended[job.state] and not query.wasAnnounced then return answer end
  while newest >= query.from do
    local entries = call('XREVRANGE', q.prefix .. 'events', digits(newest), digits(query.from), 'COUNT', '16')
    if #entries == 0 then break end
    for _, entry in ipairs(entries) do
      newest = tonumber(sub(entry[1], 1, -3)) - 1
      local event = endIn(entry[2][2], query.id)
      answer[3] = event and { newest + 1, event }
      if event then return answer end
    end
  end
  return answer
end

enter(true)
return reads[take()](queueOf(take()), cjson.decode(take()))
`

/** ARGV: store, the name of a read, queue, its argument as JSON, cursor. */
export const readScript = script('readJobs', prelude, timekeeping, scanning, reading, layout, rates, main)
