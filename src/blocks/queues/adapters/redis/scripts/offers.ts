import { maxOffers } from '../../../model/idle-workers.ts'
import { queuesPrefix } from '../../../queue-keys.ts'

// The Lua that wakes one idle worker instead of all: an offer. `head.idle` lists the idle workers, oldest first, and
// is absent while there are none. The channels are:
//
//     offers/WORKER   an offer
//     offers          `taken`, for workers that do not hear `notices`
//     ends/ID         the job has ended
//     ends            has a subscriber while any of those has
export const offers = String.raw`
local function offerWork(q)
  local idle, left = q.head.idle, max(1, min(${maxOffers}, q.head.counts[stateCodes.waiting]))
  while left > 0 and idle[1] do
    local worker = table.remove(idle, 1)
    if call('ZSCORE', INDEX, '${queuesPrefix}' .. q.name .. '/members/' .. worker) then
      redis.pcall('PUBLISH', q.prefix .. 'offers/' .. worker, '')
      left = left - 1
    end
  end
  q.head.idle, q.isChanged = idle[1] and idle, true
end

local function announceEnds(q)
  if redis.pcall('PUBSUB', 'NUMSUB', q.prefix .. 'ends')[2] == 0 then return end
  for _, id in ipairs(q.ended) do redis.pcall('PUBLISH', q.prefix .. 'ends/' .. id, '') end
end
`

/** Defines `setIdle`, which puts a worker on the idle list or takes it off, and returns an index of `idlePlaces`. */
export const idling = String.raw`
local function setIdle(q, worker, isIdle)
  if q.isNew then return 0 end
  local idle, index = q.head.idle or {}, nil
  for i = 1, #idle do
    if idle[i] == worker then index = i end
  end
  if isIdle and not index then idle[#idle + 1], q.isChanged = worker, true end
  if index and not isIdle then
    table.remove(idle, index)
    q.isChanged = true
  end
  q.head.idle, q.isPassedOn = idle[1] and idle, q.isPassedOn or not isIdle
  return not isIdle and 1 or idle[#idle] == worker and 3 or 2
end
`
