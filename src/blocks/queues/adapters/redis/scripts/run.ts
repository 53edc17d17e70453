// The Lua scripts for all writes of the job store on Redis. `runScript`, at the end, describes the arguments, and
// joins the parts. `q` is a loaded queue (`layout.ts`), whose writes are buffered until `storeQueue`. `take` returns
// the next argument. The other helpers, such as `enter` and `applyTxn`, come from the store's own scripts.
import { script } from '../../../../../engines/redis/script.ts'
import { prelude, scanning, timekeeping } from '../../../../../engines/redis/scripts/prelude.ts'
import { reading } from '../../../../../engines/redis/scripts/reading.ts'
import { room, sessionMs, writing } from '../../../../../engines/redis/scripts/writing.ts'
import { claiming } from './claiming.ts'
import { commands, upkeep } from './commands.ts'
import { maxEventBytes, layout } from './layout.ts'
import { offers } from './offers.ts'
import { plainCalls } from './plain-calls.ts'
import { rates, turns } from './turns.ts'

/** Lua that answers a retried batch from the client's session, and finds out whether the server's memory is full. */
const begin = String.raw`
local SESSION = KEYS[11]
enter(true)
local channel, sequence, mustRemember = take(), takeNumber(), take() == '1'
-- The last batch's number and its answer, as two values of MessagePack. Only this client reads them.
local session = call('GET', SESSION)
local last = session and select(2, cmsgpack.unpack_one(session)) or 0
if last == sequence then return (select(2, cmsgpack.unpack(session))) end
if last > sequence then fail('ALTHINGLATE', 'batch ' .. digits(sequence) .. ' came after batch ' .. digits(last)) end
readClock()
-- Neither command changes anything. SET fails if memory is full. After DEL, Redis lets the script make any write.
local unused = string.sub(META, 1, -5) .. 'queues/'
local isFull = isOutOfMemory(redis.pcall('SET', unused, '', 'XX'))
if isFull then call('DEL', unused) end

local function remember(answer)
  call('SET', SESSION, cmsgpack.pack(sequence, answer), 'PX', '${sessionMs}')
end
`

const main = String.raw`
local jobsMax, eventBytesMax, eventBytesWhenFull = 4096, ${maxEventBytes}, 65536
local readTxn, refusalOfTxn

local function jobsAreAsExpected(step)
  for _, command in ipairs(step) do
    local q, list = queueOf(command.queue), command.jobs or command.changes or {}
    local can = command.jobs and canAdd or canChange
    loadJobs(q, list, idOfGiven)
    for _, given in ipairs(list) do
      if given.id and not can(q.jobs[given.id], given) then return false end
      -- No numbered job may take an id that this step adds later.
      if given.id and command.jobs then
        q.promised = q.promised or {}
        q.promised[given.id] = true
      end
    end
  end
  return true
end

-- Redis creates a script's functions again on each call, which costs more than adding a job. So these parts are defined on demand.
local function defineClaim() ${claiming} end
local function defineUpkeep() ${upkeep} end
local announceKeys
local function defineTxn()
  ${scanning}${reading}${writing}
  readTxn, announceKeys = takeTxn, announceChanges
  function refusalOfTxn(txn)
    -- The compares may ask for fences.
    for _, q in pairs(queues) do flushed(q, 'jobs') end
    run = run or string.match(serverInfo('server'), 'run_id:(%w+)')
    if isStale() then refresh() end
    local reply = applyTxn(txn, pageBytesMax)
    if type(reply[1]) == 'string' then return reply end
    if reply[2] == 0 then return { 'compare' } end
  end
end

local function applyCommand(command)
  if not commands[command.type] then
    if command.type == 'claim' then defineClaim() else defineUpkeep() end
  end
  return commands[command.type](queueOf(command.queue), command)
end

-- Runs the next step in ARGV: commands, reserve share and flags (a: atomic, k: a key range that must be empty, t: txn).
-- Redis cannot undo a script, so every refusal comes before the first change.
local function applyStep()
  -- A plain call that falls through has decoded its steps.
  local isJson, step = true, take()
  if type(step) == 'string' then isJson, step = pcall(cjson.decode, step) end
  local share, flags = string.match(take(), '([^ ]*) (.*)')
  local range = string.find(flags, 'k') and { take(), take() }
  local hasTxn = string.find(flags, 't')
  if hasTxn and not readTxn then defineTxn() end
  local txn = hasTxn and readTxn()
  if not isJson then return { 'malformed' } end
  if range and call('ZLEXCOUNT', INDEX, range[1], range[2]) > 0 then return { 'keys' } end
  if (txn or string.find(flags, 'a')) and not jobsAreAsExpected(step) then return { 'job' } end
  if isFull and share ~= '' and not fitsReserve(tonumber(share)) then return { 'no-space' } end
  local refusal = txn and refusalOfTxn(txn)
  if refusal then return refusal end
  local replies = { 0 }
  for i, command in ipairs(step) do replies[i + 1] = applyCommand(command) end
  return replies
end

local function storeEvents(q)
  local head, key, entry = q.head, q.prefix .. 'events', table.concat(q.events)
  while head.eventBytes > (isFull and eventBytesWhenFull or eventBytesMax) do
    local oldest = call('XRANGE', key, '-', '+', 'COUNT', '1')[1]
    call('XDEL', key, oldest[1])
    head.eventBytes, head.forgotten = head.eventBytes - #oldest[2][2], tonumber(sub(oldest[1], 1, -3))
  end
  head.eventBytes, head.lastEntry = head.eventBytes + #entry, nextStamp(q)
  call('XADD', key, digits(head.lastEntry) .. '-0', '', entry)
  -- Older scripts offer no jobs to idle workers while stamp equals lastEntry, so keep the two apart.
  head.stamp = head.stamp + 1
  redis.pcall('PUBLISH', key, '')
  if q.ended[1] then announceEnds(q) end
end

-- Writes a queue's changes, and notifies its workers. Returns whether anything was written.
local function storeQueue(q)
  settleKeys(q)
  if q.isTaken then
    redis.pcall('PUBLISH', q.prefix .. 'notices', 'taken')
    redis.pcall('PUBLISH', q.prefix .. 'offers', '')
  end
  local waiting, delayed = q.head.counts[stateCodes.waiting], q.head.counts[stateCodes.delayed]
  local hasWork = q.hasNewTime or (q.mayHaveWork and waiting > 0)
  if q.head.idle and (hasWork or (q.isPassedOn and waiting + delayed > 0)) then offerWork(q) end
  if not q.isChanged then return q.isDropped end
  for part in pairs(q.writes) do flushed(q, part) end
  if #q.events > 0 then storeEvents(q) end
  call('SET', q.prefix .. 'head', cmsgpack.pack(q.head))
  if q.isNew then call('ZADD', QUEUES, '0', q.name) end
  if hasWork then redis.pcall('PUBLISH', q.prefix .. 'notices', 'work') end
  return true
end

local before, answer = revision, {}
while at < #ARGV and jobsSeen < jobsMax do
  local replies = {}
  for i = 1, takeNumber() do
    for _, q in pairs(queues) do q.promised = nil end
    replies[i] = applyStep()
  end
  answer[#answer + 1] = replies
end
for _, q in pairs(queues) do mustRemember = storeQueue(q) or mustRemember end
if revision > before then
  call('HSET', META, 'revision', digits(revision))
  announceKeys(channel)
end
if mustRemember or revision > before then remember(answer) end
return answer
`

const general = [timekeeping, room, begin, layout, rates, turns, commands, offers, main]

// Runs a batch of one client's calls. A retried batch is answered from the client's session. After much work, the
// script answers only the first calls. It returns `{ 0, replies... }` or a refusal for each step of each call.
//
// KEYS[11] is the session. ARGV has the store, the channel, the batch number, whether to remember a batch that
// changes nothing, and for each call the number of steps and the steps as `steps.ts` encodes them.
export const runScript = script('runJobs', prelude, ...general)

/** Runs one of the {@link plainCalls}, and returns its answer. If that declines, it runs like {@link runScript}. */
export const plainScript = script('plainJobs', prelude, plainCalls, ...general)
