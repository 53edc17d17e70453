import { type StoredState, storedStates } from '../../../../../core/contracts/job-store.ts'
import { eventBytesMax, eventFormat, recordFormat } from './layout.ts'

const codeOf = (state: StoredState): number => storedStates.indexOf(state) + 1
const [waiting, delayed, active] = [codeOf('waiting'), codeOf('delayed'), codeOf('active')]
/** Beyond the limit of events, so that the general path trims many at once. */
const eventBytesSlack = 16 * 1024

const adding = `
    local id, body, order = command.jobs[1].id, command.jobs[1].body, head.order + 1
    local record = struct.pack('${recordFormat}', 0, '', '', ${waiting}, 0, 0, version, order, 0, 0, 0, #body, 0, 0, 0)
    if call('ZLEXCOUNT', INDEX, ARGV[at + 4], ARGV[at + 5]) == 0 and call('HSETNX', prefix .. 'jobs', id, record) == 1 then
      head.order, head.added, counts[${waiting}] = order, head.added + 1, counts[${waiting}] + 1
      call('HSET', prefix .. 'texts', id, body)
      call('ZADD', prefix .. 'waiting', '0', struct.pack('>ddc0', 2 ^ 31, 2 ^ 52 + order, id))
      redis.pcall('PUBLISH', prefix .. 'notices', 'work')
      event, reply = struct.pack('${eventFormat}', id, 0, ${waiting}, 0, ''), { -1 }
    end`

const isPlainQueue = `counts[${waiting}] <= 1 and counts[${delayed}] + head.prioritized + head.retrying[${waiting}] == 0
    and head.limits == '{}' and head.heldUntil <= now and not (head.hasKeys or head.isPaused)`

const claiming = String.raw`
    local member, worker = call('ZPOPMIN', prefix .. 'waiting')[1], command.worker
    reply = { '', -1, 0 }
    if member then
      local id = string.sub(member, 17)
      local order, _, _, uniqueUntil, bodyBytes, noteBytes, whenDue = select(8, struct.unpack('${recordFormat}', call('HGET', prefix .. 'jobs', id)))
      head.token, head.turn, counts[${waiting}], counts[${active}] = math.max(head.token, revision) + 1, version, 0, counts[${active}] + 1
      local record = struct.pack('${recordFormat}', head.token, worker, '', ${active}, 0, 1, version, order, now, version, uniqueUntil, bodyBytes, noteBytes, whenDue, 0)
      local texts = call('HMGET', prefix .. 'texts', id, id .. '/')
      member = struct.pack('>ddc0', 0, 2 ^ 52 + order, id)
      call('HSET', prefix .. 'jobs', id, record)
      call('ZADD', prefix .. 'active', '0', member)
      call('ZADD', prefix .. 'held', '0', worker .. '\0' .. member)
      event, reply[1] = struct.pack('${eventFormat}', id, ${waiting}, ${active}, 1, worker), id .. '\0' .. record .. (texts[1] or '') .. (texts[2] or '')
    end`

/**
 * The two calls between a producer and an idle worker. Their only step has the flag `p`: it adds one job with nothing but an id and a body, or claims the only
 * waiting job. This writes what the general path would, before the script has created that path's functions. In any other case it falls through.
 */
export const plainCalls = `
if not isFull and (#ARGV == at + 5 and string.sub(ARGV[at + 3], -3) == ' kp' or #ARGV == at + 3 and string.sub(ARGV[at + 3], -2) == ' p') then
  local isJson, step = pcall(cjson.decode, ARGV[at + 2])
  local prefix = isJson and string.sub(META, 1, -5) .. 'queues/' .. step[1].queue .. '/'
  local stored = prefix and call('GET', prefix .. 'head')
  local head = stored and cmsgpack.unpack(stored)
  if head and head.eventBytes <= ${eventBytesMax + eventBytesSlack} then
    local command, counts, version = step[1], head.counts, math.max(head.stamp + 1, now * 1000)
    local event, reply
    if command.jobs then${adding}
    elseif ${isPlainQueue} then${claiming}
    end
    if event then
      head.stamp, head.lastEntry, head.eventBytes = version + 1, version + 1, head.eventBytes + #event
      call('XADD', prefix .. 'events', digits(head.lastEntry) .. '-0', '', event)
      call('SET', prefix .. 'head', cmsgpack.pack(head))
      redis.pcall('PUBLISH', prefix .. 'events', '')
    end
    if reply then
      local answer = { { { 0, reply } } }
      if event or mustRemember then remember(answer) end
      return answer
    end
  end
end
`
