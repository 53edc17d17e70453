import { storedStates } from '../../../../../core/contracts/job-store.ts'
import { eventBytesMax, eventFormat, recordFormat } from './layout.ts'

const waiting = storedStates.indexOf('waiting') + 1
/** Beyond the limit of events, so that the general path trims many at once. */
const eventBytesSlack = 16 * 1024

/**
 * The usual call of a producer: its only step has the flag `p`, and adds one waiting job with nothing but an id and a body. This writes what `commands.add` would,
 * before the script has created the functions of the general path, and so takes half of the server's time. It falls through unless it can add the job.
 */
export const plainAdd = String.raw`
if not isFull and #ARGV == at + 5 and string.sub(ARGV[at + 3], -3) == ' kp' then
  local isJson, step = pcall(cjson.decode, ARGV[at + 2])
  local prefix = isJson and string.sub(META, 1, -5) .. 'queues/' .. step[1].queue .. '/'
  local stored = prefix and call('ZLEXCOUNT', INDEX, ARGV[at + 4], ARGV[at + 5]) == 0 and call('GET', prefix .. 'head')
  local head = stored and cmsgpack.unpack(stored)
  if head and head.eventBytes <= ${eventBytesMax + eventBytesSlack} then
    local id, body = step[1].jobs[1].id, step[1].jobs[1].body
    local version, order = math.max(head.stamp + 1, now * 1000), head.order + 1
    local record = struct.pack('${recordFormat}', 0, '', '', ${waiting}, 0, 0, version, order, 0, 0, 0, #body, 0, 0, 0)
    if call('HSETNX', prefix .. 'jobs', id, record) == 1 then
      local event, answer = struct.pack('${eventFormat}', id, 0, ${waiting}, 0, ''), { { { 0, { -1 } } } }
      head.order, head.added, head.counts[${waiting}] = order, head.added + 1, head.counts[${waiting}] + 1
      head.stamp, head.lastEntry, head.eventBytes = version + 1, version + 1, head.eventBytes + #event
      call('HSET', prefix .. 'texts', id, body)
      call('ZADD', prefix .. 'waiting', '0', struct.pack('>ddc0', 2 ^ 31, 2 ^ 52 + order, id))
      call('XADD', prefix .. 'events', digits(head.lastEntry) .. '-0', '', event)
      call('SET', prefix .. 'head', cmsgpack.pack(head))
      redis.pcall('PUBLISH', prefix .. 'events', '')
      redis.pcall('PUBLISH', prefix .. 'notices', 'work')
      remember(answer)
      return answer
    end
  end
end
`
