import { eventFormat, isChosenId } from './layout.ts'

// The Lua for the commands `add` and `change`. Each takes a loaded queue `q` and its own decoded JSON, and returns a
// reply that `replies.ts` reads. `write` buffers a write to one of the queue's keys (`layout.ts`), and `touch` loads
// the state of a job key for a change (`turns.ts`). Flags on `q`, such as `mayHaveWork`, tell `run.ts` whom to notify.
export const commands = String.raw`
local commands = {}

local function wholeMs(ms)
  return max(0, min(math.ceil(ms), never - 1))
end

local function emit(q, id, from, to, attempts, text)
  q.isChanged = true
  if ended[to] or to == 'removed' then q.ended[#q.ended + 1] = id end
  q.events[#q.events + 1] = pack('${eventFormat}', id, stateCodes[from] or 0, stateCodes[to] or 0, attempts, text or '')
end

-- Enters a job in the indexes and counts of its state (1), or takes it out (-1).
local function index(q, job, sign)
  local head, state, member, isIn = q.head, job.state, memberOf(job), sign > 0
  local code, key = stateCodes[state], job.key ~= '' and not ended[state] and touch(q, job.key)
  head.counts[code] = head.counts[code] + sign
  if job.attempts > 0 and head.retrying[code] then head.retrying[code] = head.retrying[code] + sign end
  write(q, key and state == 'waiting' and 'keyed' or state, member, isIn)
  if state == 'waiting' then
    if job.priority ~= 0 then head.prioritized = head.prioritized + sign end
    if key then
      head.keyed = head.keyed + sign
      write(q, 'lanes', job.key .. '\0' .. member, isIn)
    end
  elseif state == 'active' then
    write(q, 'held', job.worker .. '\0' .. member, isIn)
    if key then key.active = key.active + sign end
  elseif key and state == 'delayed' and job.attempts > 0 then key.retrying = key.retrying + sign end
end

local function save(q, job)
  index(q, job, 1)
  write(q, 'jobs', job.id, recordOf(job))
end

-- Stores a body or note that had this many bytes before. Returns its new length.
local function setText(q, name, text, bytes)
  if bytes + #text > 0 then write(q, 'texts', name, #text > 0 and text) end
  return #text
end

-- Updates the index of chosen ids. If that has ids of removed jobs, a removal also cleans a sample, once in each call.
local function indexId(q, id, isIn)
  if not (${isChosenId('q.name', 'id')}) then return end
  if not isIn and not q.writes.ids and call('ZCARD', q.prefix .. 'ids') > call('HLEN', q.prefix .. 'jobs') then
    for _, each in ipairs(call('ZRANDMEMBER', q.prefix .. 'ids', '100')) do
      if not jobAt(q, each) then write(q, 'ids', each, false) end
    end
  end
  write(q, 'ids', id, isIn)
end

local function remove(q, job)
  indexId(q, job.id, false)
  index(q, job, -1)
  write(q, 'jobs', job.id, false)
  setText(q, job.id, '', job.bodyBytes)
  if job.noteBytes > 0 then setText(q, job.id .. '/', '', job.noteBytes) end
  q.jobs[job.id], q.isChanged = false, true
end

-- Moves a job to the front (side -1) or the back (side 1) of the queue.
local function place(q, job, side)
  q.head.order = q.head.order + 1
  job.order, job.whenDue = side * q.head.order, 0
end

local function setFields(q, job, given, state)
  local isMoved = state ~= job.state
  job.state, job.version = state, nextStamp(q)
  job.priority, job.attempts = given.priority or job.priority, given.attempts or job.attempts
  if given.body then job.bodyBytes = setText(q, job.id, given.body, job.bodyBytes) end
  if given.note then job.noteBytes = setText(q, job.id .. '/', given.note, job.noteBytes) end
  if isMoved then job.worker, job.token, job.mark, job.atMs, job.whenDue = '', 0, 0, 0, 0 end
  if state == 'delayed' then
    -- The clock is rounded down, and a delay must not end early.
    local delayMs = (given.delayMs or 0) > 0 and given.delayMs + 1 or 0
    if isMoved or given.atMs or given.delayMs then job.atMs = wholeMs(given.atMs or now + delayMs) end
    q.hasNewTime = true
  elseif ended[state] then
    if given.state then job.atMs, job.mark = wholeMs(given.atMs or now), job.version end
  elseif state == 'waiting' then q.mayHaveWork = true end
  if given.place then
    -- The place is front, back, front-when-due or back-when-due. The short names apply at once.
    local side = sub(given.place, 1, 5) == 'front' and -1 or 1
    if #given.place <= 5 then place(q, job, side) else job.whenDue = side end
  end
  save(q, job)
end

local function canAdd(job, given)
  return not job or (given.replacesEnded and ended[job.state] and (job.state == 'dead' or job.uniqueUntil <= now))
end

local function nextNumber(q)
  local id
  repeat
    q.head.number = q.head.number + 1
    id = digits(q.head.number)
  until not jobAt(q, id) and not (q.promised and q.promised[id])
  return id
end

-- Returns for each job 0 (its id is taken), -1 (added under its own id), or its generated number.
function commands.add(q, command)
  local replies = {}
  loadJobs(q, command.jobs, idOfGiven)
  for i, given in ipairs(command.jobs) do
    local id = given.id or nextNumber(q)
    replies[i] = 0
    if canAdd(q.jobs[id], given) then
      if q.jobs[id] then remove(q, q.jobs[id]) end
      local job = { id = id, token = 0, worker = '', key = given.key or '', state = '', priority = 0, attempts = 0, version = 0, order = 0, atMs = 0,
        mark = 0, uniqueUntil = (given.uniqueForMs or 0) > 0 and wholeMs(now + given.uniqueForMs) or 0, bodyBytes = 0, noteBytes = 0, whenDue = 0, starts = 0 }
      q.jobs[id], q.head.added, replies[i] = job, q.head.added + 1, given.id and -1 or q.head.number
      indexId(q, id, true)
      place(q, job, 1)
      setFields(q, job, given, given.state or 'waiting')
      emit(q, id, nil, job.state, job.attempts, given.event)
    end
  end
  return replies
end

local function canChange(job, given)
  if not job or (given.ifVersion and given.ifVersion ~= job.version) then return false end
  if given.ifDelivery and (job.state ~= 'active' or given.ifDelivery ~= job.mark) then return false end
  if not given.ifState then return true end
  for _, state in ipairs(given.ifState) do
    if state == job.state then return true end
  end
  return false
end

local function change(q, job, given)
  local head, from, to = q.head, job.state, given.state or job.state
  -- The first change after a claim lets its start age in the rate limit of the queue (bit 1) and of the key (bit 2).
  if job.starts % 2 == 1 then beginAging(head.starts, q.limits.rate) end
  if job.starts >= 2 then beginAging(touch(q, job.key).starts, keyRate(q)) end
  job.starts = 0
  if head.limits ~= '{}' and (from ~= to or from == 'delayed') then q.mayHaveWork = true end
  if from == 'active' and to ~= from then
    if not given.ifDelivery then q.isTaken = true end
    if to == 'completed' or (to == 'removed' and given.ifDelivery) then head.completed = head.completed + 1
    elseif to == 'delayed' or to == 'dead' then head.failed = head.failed + 1 end
  end
  if to == 'removed' then remove(q, job)
  else
    index(q, job, -1)
    setFields(q, job, given, to)
  end
  if from ~= to or given.event then emit(q, job.id, from, to, job.attempts, given.event) end
  return to == 'removed' and 0 or job.version
end

-- Returns for each job its new version, 0 if it was removed, or -1 if a precondition has failed.
function commands.change(q, command)
  local versions = {}
  loadJobs(q, command.changes, idOfGiven)
  for i, given in ipairs(command.changes) do
    local job = q.jobs[given.id]
    versions[i] = canChange(job, given) and change(q, job, given) or -1
  end
  return versions
end
`

/** The Lua for the commands `trim`, `configure`, `emit` and `drop`. */
export const upkeep = String.raw`
local sparedMax = 1000

-- Deletes the oldest finished jobs, but spares those whose ids are still reserved. After many of those it stops, and
-- saves { position, time } in head.spared. Later trims continue from there, until the first reservation expires.
function commands.trim(q, command)
  local ids, low, untilMs, spared, known = {}, '-', never, 0, q.head.spared[command.state]
  local surplus = q.head.counts[stateCodes[command.state]] - (command.keep or never)
  if known and known[2] > now then
    low, untilMs = known[1], known[2]
    surplus = surplus - call('ZLEXCOUNT', flushed(q, command.state), '-', low .. '\0')
  end
  while #ids < command.most and spared < sparedMax and (surplus > 0 or command.ageMs) do
    local high = surplus > 0 and '+' or '(' .. pack('>d', max(0, now - command.ageMs + 1))
    local page = members(q, command.state, low, high, min(command.most - #ids, surplus > 0 and surplus or never, sparedMax))
    if #page == 0 then break end
    loadJobs(q, page, idOfMember)
    for _, member in ipairs(page) do
      local job = q.jobs[idOfMember(member)]
      if job.uniqueUntil > now then spared, untilMs = spared + 1, min(untilMs, job.uniqueUntil)
      else
        remove(q, job)
        ids[#ids + 1] = job.id
      end
    end
    low, surplus = '(' .. page[#page], surplus - #page
  end
  if spared >= sparedMax then q.head.spared[command.state], q.isChanged = { low, untilMs }, true end
  return ids
end

-- The limits come as text, and meta as a list of { name, value or false }.
function commands.configure(q, command)
  local head = q.head
  local function set(name, value)
    if value == nil or value == (head[name] or false) then return false end
    head[name], q.isChanged, q.mayHaveWork = value, true, true
    return true
  end
  if set('limits', command.limits) then
    q.limits, head.limitsVersion = cjson.decode(head.limits), head.limitsVersion + 1
    freeAt(head.starts, q.limits.rate)
  end
  set('isPaused', command.isPaused)
  set('heldUntil', command.holdMs and (command.holdMs > 0 and wholeMs(now + command.holdMs) or 0))
  if command.holdMs == 0 and head.starts[2] then set('starts', { head.starts[1] }) end
  if command.resetKey then
    local key = touch(q, command.resetKey)
    key.starts, q.isChanged, q.mayHaveWork = { key.starts[1] }, true, true
  end
  set('number', max(head.number, command.lastNumber or 0))
  set('token', max(head.token, command.lastToken or 0))
  for _, entry in ipairs(command.meta) do
    if call('HGET', flushed(q, 'meta'), entry[1]) ~= entry[2] then
      write(q, 'meta', entry[1], entry[2])
      q.isChanged = true
    end
  end
  return 0
end

function commands.emit(q, command)
  emit(q, '', nil, nil, 0, command.event)
  return 0
end

function commands.drop(q)
  if max(unpack(q.head.counts)) > 0 or (q.isNew and not q.isChanged) then return 0 end
  for part in pairs(q.writes) do flushed(q, part) end
  for _, part in ipairs({ 'head', 'ids', 'keys', 'turns', 'parked', 'meta', 'events' }) do call('UNLINK', q.prefix .. part) end
  call('ZREM', QUEUES, q.name)
  call('HSET', META, 'droppedToken', digits(max(q.head.token, tonumber(call('HGET', META, 'droppedToken') or 0))))
  queues[q.name] = nil
  local fresh = queueOf(q.name)
  fresh.isDropped, fresh.isTaken, fresh.head.stamp = true, q.isTaken or q.head.idle ~= nil, q.head.stamp
  return 0
end
`
