/**
 * The script that reads the changes of some ranges after a revision. It cuts only a revision that exceeds a page. An
 * epoch names the history between two possible losses of writes, and a run is one server process.
 *
 * ARGV: store, the caller's epoch, revision, position in the next revision, most events, most bytes, with values,
 * with previous versions, number of ranges, and the ranges as '*' | '=' key | '^' prefix | '<' low high | '>' low.
 *
 * Returns { epoch, run, lost, revision, compacted, purged, last whole revision, cut position or 0, events, gaps }. An
 * event is { revision, is put, key, previous mod revision, record, previous record }. `lost` is the last revision
 * before those that the server has lost, or -1 if it has lost none of the caller's epoch.
 */
export const changesMain = String.raw`
local scannedMax, changesMax = 2000, 20000
local singles, prefixes, lengths, ranges, isAll = {}, {}, {}, {}, false

local function takeSpan()
  local kind = take()
  if kind == '*' then isAll = true
  elseif kind == '=' then singles[take()] = true
  elseif kind == '^' then
    local prefix = take()
    prefixes[prefix] = true
    lengths[#prefix] = true
  elseif kind == '>' then ranges[#ranges + 1] = { '[' .. take(), '+' }
  else
    local low = take()
    ranges[#ranges + 1] = { '[' .. low, '(' .. take() }
  end
end

local function isWanted(key)
  if isAll or singles[key] then return true end
  for length in pairs(lengths) do
    if prefixes[string.sub(key, 1, length)] then return true end
  end
  for _, range in ipairs(ranges) do
    if isWithin(key, range[1], range[2]) then return true end
  end
  return false
end

local function lostSince(known)
  if known == epoch then return -1 end
  local epochs, least = call('LRANGE', EPOCHS, 0, -1), nil
  for i = #epochs, 1, -1 do
    local name, start = string.match(epochs[i], '^(%S+) (%d+)$')
    if name == known then return least or -1 end
    start = tonumber(start)
    if not least or start < least then least = start end
  end
  return 0
end

enter()
refresh()
local known, after, position = take(), takeNumber(), takeNumber()
local eventsMax, bytesMax, withValues, withPrevious = takeNumber(), takeNumber(), take() == '1', take() == '1'
for _ = 1, takeNumber() do takeSpan() end

local events, bytes, changes, upTo, cut = {}, 0, 0, pastGap(math.max(after, purged)), 0
local function recordOf(key, mod)
  if mod == 0 then return '' end
  return call('HGET', DATA, field(mod, key)) or ''
end
-- Most revisions concern other clients, so they are fetched several at a time.
local records, fetchedFrom = {}, 0
local function logOf(number)
  if records[number - fetchedFrom] == nil then
    local fields = {}
    for each = number, math.min(revision, number + 31) do fields[#fields + 1] = digits(each) end
    records, fetchedFrom = call('HMGET', LOG, unpack(fields)), number - 1
  end
  return records[number - fetchedFrom] or ''
end
while upTo < revision and upTo - after < scannedMax and changes < changesMax do
  local next, first = upTo + 1, #events
  local record = logOf(next)
  eachChange(record, upTo == after and position or 1, function(key, before, isPut, place)
    changes = changes + 1
    if not isWanted(key) then return true end
    if #events >= eventsMax or bytes >= bytesMax then
      cut = place
      return false
    end
    local version = withValues and isPut and recordOf(key, next) or ''
    local previous = withPrevious and recordOf(key, before) or ''
    bytes = bytes + #key + #version + #previous
    events[#events + 1] = { next, isPut and 1 or 0, key, before, version, previous }
  end)
  if cut > 0 then
    if first > 0 then
      for i = #events, first + 1, -1 do events[i] = nil end
      cut = 0
    end
    break
  end
  upTo = pastGap(next)
end
return { epoch, run, lostSince(known), revision, compacted, purged, upTo, cut, events, skips and skips.gaps or {} }
`

/**
 * The script that publishes broadcasts. It falls back to the common channel if an ACL forbids an addressee's own.
 * ARGV: store, the common channel, then a channel and a message each. Returns one answer for each message.
 */
export const broadcastMain = String.raw`
enter()
local common, answer = take(), {}

local function reaches(channel, message)
  local count = redis.pcall('PUBLISH', channel, message)
  if count ~= 0 then return type(count) == 'number' end
  -- A node of a Cluster counts only its own subscribers.
  return not string.find(serverInfo('cluster'), 'cluster_enabled:0', 1, true)
end

while at < #ARGV do
  local channel, message = take(), take()
  answer[#answer + 1] = channel ~= common and reaches(channel, message) and 1 or call('PUBLISH', common, message)
end
return answer
`
