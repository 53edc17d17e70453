import { idling } from './offers.ts'

// The Lua for the command `claim`: start reading at `commands.claim`, at the end. `q` is a loaded queue, and
// `members` reads one of its sorted sets (`layout.ts`). Job keys take turns, and a key at its limit is parked until a
// time. `touch` loads a key's state for a change, and `settleKeys` stores it (`turns.ts`). `never` is beyond every
// time.
export const claiming = String.raw`${idling}
-- The session keeps a copy of the claimed jobs, which must fit into the reserve of a full server.
local claimedMax, claimedBytesMax, dueMax = 1000, 524288, 1000

-- Touches the parked keys that are due, or were parked under older limits.
local function wakeKeys(q, most)
  for _, member in ipairs(members(q, 'parked', '-', '(' .. pack('>dd', q.head.limitsVersion, now + 1), most)) do touch(q, idOfMember(member)) end
end

local function nextWake(q)
  local member = members(q, 'parked', '-', '+', '1')[1]
  if not member then return never end
  local version, time = unpackStruct('>dd', member)
  return version < q.head.limitsVersion and now or time
end

-- Makes the due delayed jobs wait. Returns when the next one is due.
local function promote(q)
  if q.head.counts[stateCodes.delayed] == 0 then return never end
  local due = members(q, 'delayed', '-', '(' .. pack('>d', now + 1), dueMax)
  loadJobs(q, due, idOfMember)
  for _, member in ipairs(due) do
    local job = q.jobs[idOfMember(member)]
    index(q, job, -1)
    if job.whenDue ~= 0 then place(q, job, job.whenDue) end
    job.state, job.atMs, q.mayHaveWork = 'waiting', 0, true
    save(q, job)
    emit(q, job.id, 'delayed', 'waiting', job.attempts)
  end
  local first = members(q, 'delayed', '-', '+', '1')[1]
  return first and unpackStruct('>d', first) or never
end

-- Makes a job active, with a new fencing token. job.starts notes the rate limits that count it: 1 queue, 2 key.
local function start(q, job, worker)
  local head = q.head
  index(q, job, -1)
  head.token = max(head.token, revision) + 1
  job.state, job.worker, job.token, job.atMs, job.attempts = 'active', worker, head.token, now, job.attempts + 1
  job.version = nextStamp(q)
  job.mark = job.version
  if q.limits.rate then head.starts[1], job.starts = head.starts[1] + 1, 1 end
  if job.key == '' then head.turn = job.version
  else
    local key = touch(q, job.key)
    key.turn = nil
    if keyRate(q) then key.starts[1], job.starts = key.starts[1] + 1, job.starts + 2 end
  end
  save(q, job)
  emit(q, job.id, 'waiting', 'active', job.attempts, worker)
end

-- Returns the key whose turn comes before that of "plain", the next job without a key. That begins with its priority.
local function keyBefore(q, plain)
  if q.head.keyed == 0 then return nil end
  local turn = members(q, 'turns', '-', plain and '(' .. sub(plain, 1, 8) .. pack('>d', q.head.turn) or '+', '1')[1]
  return turn and idOfMember(turn)
end

-- Starts one job at a time, of a key or without one, whichever has the turn. Returns them, and when more may start.
local function startJobs(q, worker, most)
  local jobs, bytes, taken = {}, 0, 0
  local plain = heldUntil(q) > now and {} or members(q, 'waiting', '-', '+', min(most, claimedMax))
  loadJobs(q, plain, idOfMember)
  for _ = 1, claimedMax do
    if #jobs >= most then return jobs, never end
    local time = heldUntil(q)
    if time > now or bytes >= claimedBytesMax then return jobs, time end
    local member = plain[taken + 1]
    local key = keyBefore(q, member)
    -- The limits may have become stricter since the key got its turn.
    if key then member = keyFreeAt(q, touch(q, key)) <= now and firstOfKey(q, key)
    elseif member then taken = taken + 1
    else return jobs, never end
    if member then
      local job = jobAt(q, idOfMember(member))
      start(q, job, worker)
      jobs[#jobs + 1], bytes = job, bytes + job.bodyBytes + job.noteBytes
    end
    settleKeys(q)
  end
  return jobs, now
end

-- Returns { jobs, milliseconds until more may start or -1, whether a rate applies, the place on the idle list }
function commands.claim(q, command)
  local head, jobs, time = q.head, {}, never
  local dueAt = promote(q)
  if head.hasKeys then wakeKeys(q, dueMax) end
  settleKeys(q)
  local most = min(command.most, (q.limits.concurrency or never) - head.counts[stateCodes.active])
  if most > 0 and not head.isPaused and head.counts[stateCodes.waiting] > 0 then
    jobs, time = startJobs(q, command.worker, most)
    if head.keyed > 0 then time = min(time, nextWake(q)) end
  end
  time = #jobs < command.most and min(time, dueAt) or never
  return { shown(q, jobs), time == never and -1 or max(0, time - now), (q.limits.rate or keyRate(q)) and 1 or 0,
    command.wantsOffers and setIdle(q, command.worker, #jobs < command.most) }
end
`
