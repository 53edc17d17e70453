// The calls of a producer and a worker whose queue is nearly empty. Each writes what the general path would,
// before the script has created that path's functions. In any unusual case it changes nothing and falls through.
import { type StoredState, storedStates } from '../../../../../core/contracts/job-store.ts'
import { reserveShares } from '../../../../../core/contracts/store-reserve.ts'
import { sessionMs } from '../../../../../engines/redis/scripts/writing.ts'
import { headWithCounters, readingCounters } from './head-counters.ts'
import { eventBytesMax, eventFormat, recordFormat, isChosenId } from './layout.ts'

const codeOf = (state: StoredState): number => storedStates.indexOf(state) + 1
const [waiting, delayed, active] = [codeOf('waiting'), codeOf('delayed'), codeOf('active')]
const [completed, removed] = [codeOf('completed'), storedStates.length + 1]
/** Beyond the limit of events, so that the general path trims many at once. */
const eventBytesSlack = 16 * 1024

/**
 * Adds one job that has only an id and a body, and returns 1. To fall through, it rewrites ARGV in the general form.
 *
 * ARGV: store, batch, queue, id, body, and the bounds of the keys that must be absent.
 */
export const plainAdd = `
do
  local prefix, id, body = string.sub(META, 1, -5) .. 'queues/' .. ARGV[3] .. '/', ARGV[4], ARGV[5]
  local meta = string.find(serverInfo('replication'), 'role:master', 1, true) and call('HMGET', META, 'id', 'guarded')
  local stored = meta and meta[1] == ARGV[1] and (not meta[2] or isWhole()) and call('GET', prefix .. 'head')${readingCounters}
  -- The general path makes offers, and notices older releases.
  if stored and stamp ~= lastEntry and not string.find(rest, 'idle', 1, true)
    and eventBytes <= ${eventBytesMax + eventBytesSlack} and call('ZLEXCOUNT', INDEX, ARGV[6], ARGV[7]) == 0 then
    local time, order, sequence = call('TIME'), order + 1, tonumber(ARGV[2])
    local version = math.max(stamp + 1, (time[1] * 1000 + math.floor(time[2] / 1000)) * 1000)
    local record = struct.pack('${recordFormat}', 0, '', '', ${waiting}, 0, 0, version, order, 0, 0, 0, #body, 0, 0, 0)
    -- The first write fails if the memory is full.
    if redis.pcall('HSETNX', prefix .. 'jobs', id, record) == 1 then
      local session = call('SET', KEYS[11], cmsgpack.pack(sequence, 1), 'PX', '${sessionMs}', 'GET')
      if not session or cmsgpack.unpack(session) < sequence then
        call('HSET', prefix .. 'texts', id, body)
        if ${isChosenId('ARGV[3]', 'id')} then call('ZADD', prefix .. 'ids', '0', id) end
        call('ZADD', prefix .. 'waiting', '0', struct.pack('>ddc0', 2 ^ 31, 2 ^ 52 + order, id))
        redis.pcall('PUBLISH', prefix .. 'notices', 'work')
        local event = struct.pack('${eventFormat}', id, 0, ${waiting}, 0, '')
        stamp, lastEntry, eventBytes, added, waiting = version + 2, version + 1, eventBytes + #event, added + 1, waiting + 1
        call('XADD', prefix .. 'events', digits(lastEntry) .. '-0', '', event)
        call('SET', prefix .. 'head', ${headWithCounters})
        redis.pcall('PUBLISH', prefix .. 'events', '')
        return 1
      end
      -- The batch is a repeat, or late.
      call('SET', KEYS[11], session, 'KEEPTTL')
      call('HDEL', prefix .. 'jobs', id)
    end
  end
  local step = cjson.encode({ { type = 'add', queue = ARGV[3], jobs = { { id = id, body = body } } } })
  for i, each in ipairs({ '', ARGV[2], '1', '1', step, '${reserveShares.none} k', ARGV[6], ARGV[7] }) do ARGV[i + 1] = each end
end
`

const isPlainQueue = `counts[${waiting}] <= 1 and counts[${delayed}] + head.prioritized + head.retrying[${waiting}] == 0
    and head.limits == '{}' and head.heldUntil <= now and not (head.hasKeys or head.isPaused)`

const checking = String.raw`
  local ending, adding, claim, name
  local i = at + 2
  for _ = 1, tonumber(ARGV[at + 1]) do
    local isJson, step = pcall(cjson.decode, ARGV[i])
    if not isJson then return end
    local command, isGuarded = step[1], string.find(ARGV[i + 1], 'k')
    if isGuarded and call('ZLEXCOUNT', INDEX, ARGV[i + 2], ARGV[i + 3]) > 0 then return end
    if command.changes then ending = command.changes[1] elseif command.jobs then adding = command.jobs[1] else claim = command end
    name, i = command.queue, i + (isGuarded and 4 or 2)
  end
  local prefix = string.sub(META, 1, -5) .. 'queues/' .. name .. '/'
  local stored = i > #ARGV and call('GET', prefix .. 'head')
  local head = stored and cmsgpack.unpack(stored)
  local counts = head and head.counts
  if not (head and head.stamp ~= head.lastEntry and head.eventBytes <= ${eventBytesMax + eventBytesSlack} and ${isPlainQueue}) then return end
  if adding and (not claim or counts[${waiting}] > 0 or call('HEXISTS', prefix .. 'jobs', adding.id) == 1) then return end
  local stamp, events, replies = math.max(head.stamp, now * 1000 - 1), '', {}`

/** Its checks are the last ones, since a script is not undone. */
const ending = String.raw`
  if ending then
    local id, isKept = ending.id, ending.state == 'completed'
    local record = call('HGET', prefix .. 'jobs', id)
    if not record or not isKept and ${isChosenId('name', 'id')} then return end
    local _, worker, _, state, priority, attempts, version, order, _, mark, uniqueUntil, bodyBytes, noteBytes, _, starts = struct.unpack('${recordFormat}', record)
    if state ~= ${active} or mark ~= ending.ifDelivery or version ~= (ending.ifVersion or version) or starts > 0 then return end
    local member = struct.pack('>ddc0', 0, 2 ^ 52 + order, id)
    call('ZREM', prefix .. 'active', member)
    call('ZREM', prefix .. 'held', worker .. '\0' .. member)
    if isKept then
      local body, note = ending.body, ending.note
      if body == '' then call('HDEL', prefix .. 'texts', id) elseif body then call('HSET', prefix .. 'texts', id, body) end
      if note and #note > 0 then call('HSET', prefix .. 'texts', id .. '/', note)
      elseif note and noteBytes > 0 then call('HDEL', prefix .. 'texts', id .. '/') end
      stamp, counts[${completed}] = stamp + 1, counts[${completed}] + 1
      call('HSET', prefix .. 'jobs', id, struct.pack('${recordFormat}', 0, '', '', ${completed}, priority, attempts, stamp, order, now, stamp, uniqueUntil,
        body and #body or bodyBytes, note and #note or noteBytes, 0, 0))
      call('ZADD', prefix .. 'completed', '0', struct.pack('>ddc0', now, stamp, id))
    else
      call('HDEL', prefix .. 'jobs', id)
      call('HDEL', prefix .. 'texts', id, id .. '/')
    end
    head.completed, counts[${active}] = head.completed + 1, counts[${active}] - 1
    events = struct.pack('${eventFormat}', id, ${active}, isKept and ${completed} or ${removed}, attempts, ending.event or '')
    replies[1] = { 0, { isKept and stamp or 0 } }
  end`

/** An added job starts at once, and never enters the waiting list. */
const claiming = String.raw`
  local id, order, uniqueUntil, bodyBytes, noteBytes, whenDue, texts, _
  if adding then
    head.order, head.added = head.order + 1, head.added + 1
    id, order, uniqueUntil, bodyBytes, noteBytes, whenDue, texts = adding.id, head.order, 0, #adding.body, 0, 0, adding.body
    if bodyBytes > 0 then call('HSET', prefix .. 'texts', id, texts) end
    if ${isChosenId('name', 'id')} then call('ZADD', prefix .. 'ids', '0', id) end
    events = events .. struct.pack('${eventFormat}', id, 0, ${waiting}, 0, '')
    replies[#replies + 1] = { 0, { -1 } }
  elseif claim and counts[${waiting}] > 0 then
    id, counts[${waiting}] = string.sub(call('ZPOPMIN', prefix .. 'waiting')[1], 17), 0
    order, _, _, uniqueUntil, bodyBytes, noteBytes, whenDue = select(8, struct.unpack('${recordFormat}', call('HGET', prefix .. 'jobs', id)))
    texts = call('HMGET', prefix .. 'texts', id, id .. '/')
    texts = (texts[1] or '') .. (texts[2] or '')
  end
  if id then
    stamp = stamp + 1
    head.token, head.turn, counts[${active}] = math.max(head.token, revision) + 1, stamp, counts[${active}] + 1
    local record = struct.pack('${recordFormat}', head.token, claim.worker, '', ${active}, 0, 1, stamp, order, now, stamp, uniqueUntil, bodyBytes, noteBytes, whenDue, 0)
    local member = struct.pack('>ddc0', 0, 2 ^ 52 + order, id)
    call('HSET', prefix .. 'jobs', id, record)
    call('ZADD', prefix .. 'active', '0', member)
    call('ZADD', prefix .. 'held', '0', claim.worker .. '\0' .. member)
    events = events .. struct.pack('${eventFormat}', id, ${waiting}, ${active}, 1, claim.worker)
    texts = id .. '\0' .. record .. texts
  end
  if claim then replies[#replies + 1] = { 0, { texts or '', -1, 0 } } end`

const storing = String.raw`
  if events ~= '' then
    head.stamp, head.lastEntry, head.eventBytes = stamp + 2, stamp + 1, head.eventBytes + #events
    call('XADD', prefix .. 'events', digits(head.lastEntry) .. '-0', '', events)
    call('SET', prefix .. 'head', cmsgpack.pack(head))
    redis.pcall('PUBLISH', prefix .. 'events', '')
    if ending and redis.pcall('PUBSUB', 'NUMSUB', prefix .. 'ends')[2] ~= 0 then redis.pcall('PUBLISH', prefix .. 'ends/' .. ending.id, '') end
  end
  if events ~= '' or mustRemember then remember({ replies }) end`

/**
 * The call of a worker on a nearly empty queue: it may end one job, add one, and claim the only waiting one.
 * It must be alone in its batch, and its first step has the flag `p`.
 */
export const plainTurn = `
local function plainTurn()${checking}${ending}${claiming}${storing}
  return { replies }
end
local plainAnswer = not isFull and string.sub(ARGV[at + 3] or '', -1) == 'p' and plainTurn()
if plainAnswer then return plainAnswer end
`
