// The Lua of Redis's fast path, for a producer or worker whose queue is nearly empty. Start at `plainCalls`, at the
// end, which lists ARGV and joins the fragments. It writes what the general path would, before the script has spent
// time on creating that path's functions. In any unusual case it changes nothing, and rewrites ARGV for the general
// path.
// `layout.ts` describes the keys, and the packed records and zset members. A stamp is the counter behind versions.
import { type StoredState, storedStates } from '../../../../../core/contracts/job-store.ts'
import { reserveShares } from '../../../../../core/contracts/store-reserve.ts'
import { sessionMs } from '../../../../../engines/redis/scripts/writing.ts'
import { headWithCounters, readingCounters } from './head-counters.ts'
import { maxEventBytes, eventFormat, recordFormat, isChosenId } from './layout.ts'

const codeOf = (state: StoredState): number => storedStates.indexOf(state) + 1
const waiting = codeOf('waiting')
const delayed = codeOf('delayed')
const active = codeOf('active')
const completed = codeOf('completed')
const removed = storedStates.length + 1
/** The fast path lets the event log exceed its limit by this much, so the general path trims many events at once. */
const eventBytesSlack = 16 * 1024

/** Lua that reads the queue's head record into `stored`. That is false on a replica, and in another store. */
const entering = `
  local name = ARGV[3]
  local prefix, sequence = string.sub(META, 1, -5) .. 'queues/' .. name .. '/', tonumber(ARGV[2])
  local meta = string.find(serverInfo('replication'), 'role:master', 1, true) and call('HMGET', META, 'id', 'guarded', 'revision')
  local stored = meta and meta[1] == ARGV[1] and (not meta[2] or isWhole()) and call('GET', prefix .. 'head')`

const clock = `
  local time = call('TIME')
  local now = time[1] * 1000 + math.floor(time[2] / 1000)`

/** Lua that stores the answer in the client's session. This first write fails if memory is full. A retry undoes it. */
const remembering = (answer: string): string => `
  local session = redis.pcall('SET', KEYS[11], cmsgpack.pack(sequence, ${answer}), 'PX', '${sessionMs}', 'GET')
  if type(session) == 'table' then return end
  if session and select(2, cmsgpack.unpack_one(session)) >= sequence then
    call('SET', KEYS[11], session, 'KEEPTTL')
    return
  end`

/** Adds one job that has only an id and a body. Returns 1. */
const plainAdd = `${entering}${readingCounters}
  local id, body = ARGV[4], ARGV[5]
  -- Decline for a new queue, one with idle workers to wake, a full event log, a job in the inbox, or a taken id.
  if not stored or not lastEntry or string.find(rest, 'idle', 1, true) or eventBytes > ${maxEventBytes + eventBytesSlack}
    or call('ZLEXCOUNT', INDEX, ARGV[6], ARGV[7]) > 0 or call('HEXISTS', prefix .. 'jobs', id) == 1 then return end${remembering('1')}${clock}
  local version, order = math.max(stamp + 1, now * 1000), order + 1
  call('HSET', prefix .. 'jobs', id, struct.pack('${recordFormat}', 0, '', '', ${waiting}, 0, 0, version, order, 0, 0, 0, #body, 0, 0, 0))
  call('HSET', prefix .. 'texts', id, body)
  if ${isChosenId('name', 'id')} then call('ZADD', prefix .. 'ids', '0', id) end
  call('ZADD', prefix .. 'waiting', '0', struct.pack('>ddc0', 2 ^ 31, 2 ^ 52 + order, id))
  redis.pcall('PUBLISH', prefix .. 'notices', 'work')
  local event = struct.pack('${eventFormat}', id, 0, ${waiting}, 0, '')
  stamp, lastEntry, eventBytes, added, waiting = version + 2, version + 1, eventBytes + #event, added + 1, waiting + 1
  call('XADD', prefix .. 'events', digits(lastEntry) .. '-0', '', event)
  call('SET', prefix .. 'head', ${headWithCounters})
  redis.pcall('PUBLISH', prefix .. 'events', '')
  return 1`

const isPlainQueue = `counts[${waiting}] <= 1 and counts[${delayed}] + head.prioritized + head.retrying[${waiting}] == 0
    and head.limits == '{}' and head.heldUntil <= now and not (head.hasKeys or head.isPaused)`

/** Lua that reads the head and the job to end, and declines unless all is as expected. `isKept`: that job completes. */
const checking = `${entering}${clock}
  local head = stored and cmsgpack.unpack(stored)
  local counts = head and head.counts
  if not (head and head.lastEntry and head.eventBytes <= ${maxEventBytes + eventBytesSlack} and ${isPlainQueue}) then return end
  local added, worker, ended, isKept = ARGV[4] ~= '' and ARGV[4], ARGV[8], ARGV[10], ARGV[14]
  if added and (counts[${waiting}] > 0 or call('ZLEXCOUNT', INDEX, ARGV[6], ARGV[7]) > 0) then return end
  local records = (added or ended) and call('HMGET', prefix .. 'jobs', ARGV[4], ended or '')
  if added and records[1] then return end
  local stamp, events, endVersion = math.max(head.stamp, now * 1000 - 1), '', 0
  local holder, priority, attempts, endedOrder, endedUntil, endedBody, endedNote
  if ended then
    local record = records[2]
    if not record or not isKept and ${isChosenId('name', 'ended')} then return end
    local state, version, mark, starts, _
    _, holder, _, state, priority, attempts, version, endedOrder, _, mark, endedUntil, endedBody, endedNote, _, starts = struct.unpack('${recordFormat}', record)
    if state ~= ${active} or mark ~= tonumber(ARGV[11]) or version ~= (tonumber(ARGV[12]) or version) or starts > 0 then return end
    if isKept then stamp, endVersion = stamp + 1, stamp + 1 end
  end`

/** Chooses the job to start. An added job starts at once, and never enters the waiting list. */
const choosing = String.raw`
  local id, order, uniqueUntil, bodyBytes, noteBytes, whenDue, texts, first, record, _
  if added then
    head.order, head.added = head.order + 1, head.added + 1
    id, order, uniqueUntil, bodyBytes, noteBytes, whenDue, texts = added, head.order, 0, #ARGV[5], 0, 0, ARGV[5]
  elseif worker ~= '' and counts[${waiting}] > 0 then
    first = call('ZRANGE', prefix .. 'waiting', '0', '0')[1]
    id = string.sub(first, 17)
    order, _, _, uniqueUntil, bodyBytes, noteBytes, whenDue = select(8, struct.unpack('${recordFormat}', call('HGET', prefix .. 'jobs', id)))
    texts = call('HMGET', prefix .. 'texts', id, id .. '/')
    texts = (texts[1] or '') .. (texts[2] or '')
  end
  local answer = struct.pack('>d', endVersion)
  if id then
    stamp = stamp + 1
    head.token, head.turn = math.max(head.token, tonumber(meta[3])) + 1, stamp
    record = struct.pack('${recordFormat}', head.token, worker, '', ${active}, 0, 1, stamp, order, now, stamp, uniqueUntil, bodyBytes, noteBytes, whenDue, 0)
    answer = answer .. id .. '\0' .. record .. texts
  elseif not ended then
    return answer
  end`

/** Lua that completes or removes the job that the worker has finished. */
const ending = String.raw`
  if ended then
    local member = struct.pack('>ddc0', 0, 2 ^ 52 + endedOrder, ended)
    call('ZREM', prefix .. 'active', member)
    call('ZREM', prefix .. 'held', holder .. '\0' .. member)
    if isKept then
      local body, note = optional(14), optional(15)
      if body == '' then call('HDEL', prefix .. 'texts', ended) elseif body then call('HSET', prefix .. 'texts', ended, body) end
      if note and #note > 0 then call('HSET', prefix .. 'texts', ended .. '/', note)
      elseif note and endedNote > 0 then call('HDEL', prefix .. 'texts', ended .. '/') end
      counts[${completed}] = counts[${completed}] + 1
      call('HSET', prefix .. 'jobs', ended, struct.pack('${recordFormat}', 0, '', '', ${completed}, priority, attempts, endVersion, endedOrder, now, endVersion,
        endedUntil, body and #body or endedBody, note and #note or endedNote, 0, 0))
      call('ZADD', prefix .. 'completed', '0', struct.pack('>ddc0', now, endVersion, ended))
    else
      call('HDEL', prefix .. 'jobs', ended)
      call('HDEL', prefix .. 'texts', ended, ended .. '/')
    end
    head.completed, counts[${active}] = head.completed + 1, counts[${active}] - 1
    events = struct.pack('${eventFormat}', ended, ${active}, isKept and ${completed} or ${removed}, attempts, ARGV[13])
  end`

/** Lua that stores the chosen job as active. */
const starting = String.raw`
  if added then
    call('HSET', prefix .. 'texts', id, texts)
    if ${isChosenId('name', 'id')} then call('ZADD', prefix .. 'ids', '0', id) end
    events = events .. struct.pack('${eventFormat}', id, 0, ${waiting}, 0, '')
  elseif first then
    call('ZPOPMIN', prefix .. 'waiting')
    counts[${waiting}] = 0
  end
  if id then
    local member = struct.pack('>ddc0', 0, 2 ^ 52 + order, id)
    call('HSET', prefix .. 'jobs', id, record)
    call('ZADD', prefix .. 'active', '0', member)
    call('ZADD', prefix .. 'held', '0', worker .. '\0' .. member)
    counts[${active}] = counts[${active}] + 1
    events = events .. struct.pack('${eventFormat}', id, ${waiting}, ${active}, 1, worker)
  end`

const storing = `
  head.stamp, head.lastEntry, head.eventBytes = stamp + 2, stamp + 1, head.eventBytes + #events
  call('XADD', prefix .. 'events', digits(head.lastEntry) .. '-0', '', events)
  call('SET', prefix .. 'head', cmsgpack.pack(head))
  redis.pcall('PUBLISH', prefix .. 'events', '')
  if ended and redis.pcall('PUBSUB', 'NUMSUB', prefix .. 'ends')[2] ~= 0 then redis.pcall('PUBLISH', prefix .. 'ends/' .. ended, '') end
  return answer`

/** Ends one job, adds one, and claims the only waiting one. Returns the end's version and the packed, claimed job. */
const plainTurn = `${checking}${choosing}${remembering('answer')}${ending}${starting}${storing}`

/** Lua that rewrites ARGV as the steps that the general script (`run.ts`) expects. */
const fallingThrough = `
  local general = { ARGV[1], '', ARGV[2], ARGV[8] and '0' or '1', 0 }
  local function step(command, ...)
    command.queue, general[5] = ARGV[3], general[5] + 1
    for _, each in ipairs({ { command }, ... }) do general[#general + 1] = each end
  end
  if ARGV[10] then
    step({ type = 'change', changes = { { id = ARGV[10], ifDelivery = tonumber(ARGV[11]), ifVersion = tonumber(ARGV[12]), event = ARGV[13],
      state = ARGV[14] and 'completed' or 'removed', body = optional(14), note = optional(15) } } }, ARGV[14] and '${reserveShares.finish} ' or ' ')
  end
  if ARGV[4] ~= '' then step({ type = 'add', jobs = { { id = ARGV[4], body = ARGV[5] } } }, '${reserveShares.none} k', ARGV[6], ARGV[7]) end
  if (ARGV[8] or '') ~= '' then step({ type = 'claim', worker = ARGV[8], most = tonumber(ARGV[9]) }, '${reserveShares.start} ') end
  for i = 1, math.max(#ARGV, #general) do ARGV[i] = general[i] end`

// The whole fast path. In ARGV, an empty id or worker stands for none:
//
//     1-3     store, batch, queue
//     4-7     an add: id, body, and the bounds of the keys that must be absent
//     8-9     a claim: worker, most
//     10-13   an end: id, delivery, version, event
//     14-15   if that job is kept: its body and note, each behind `=`, or empty to leave it
export const plainCalls = `
do
  local function optional(i) return (ARGV[i] or '') ~= '' and string.sub(ARGV[i], 2) or nil end
  local answer
  if ARGV[8] then answer = (function() ${plainTurn} end)() else answer = (function() ${plainAdd} end)() end
  if answer then return answer end${fallingThrough}
end
`
