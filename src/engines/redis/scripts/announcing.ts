/** The first byte of a notice that lists the changed keys, each after its length. Other notices concern everyone. */
export const keysFollow = 0
/** Deeper folders have no channel of their own. */
export const maxDepth = 8

/**
 * The Lua that notifies the watchers of `changedKeys`. The store has one common channel. Each key, and each folder
 * above it, also has a channel `COMMON:NAME`, which `announceToEach` uses.
 *
 * Clients that subscribe to such channels also subscribe to `COMMON+`. So if `COMMON` has more subscribers
 * (`counts[2]`) than `COMMON+` (`counts[4]`), some cannot use them, as when an ACL forbids it. The notice then goes
 * to the common channel. So does the notice of a very large change.
 */
export const announcing = String.raw`
local changedKeys = {}

local function noticeOf(keys)
  if #keys > 32 then return '' end
  local parts = { string.char(${keysFollow}) }
  for i, key in ipairs(keys) do parts[i + 1] = struct.pack('>I4', #key) .. key end
  return table.concat(parts)
end

local function announceToEach(common)
  local counts = redis.pcall('PUBSUB', 'NUMSUB', common, common .. '+')
  if #changedKeys > 512 or counts.err or counts[4] == 0 or counts[2] > counts[4] then return false end
  local channels, lists, listOf = {}, {}, {}
  local function add(address, key)
    local keys = listOf[address]
    if keys then keys[#keys + 1] = key return end
    listOf[address] = { key }
    channels[#channels + 1], lists[#lists + 1] = common .. ':' .. address, listOf[address]
  end
  for _, key in ipairs(changedKeys) do
    add(key, key)
    local slash = 0
    for _ = 0, ${maxDepth} do
      add(string.sub(key, 1, slash), key)
      slash = string.find(key, '/', slash + 1, true)
      if not slash then break end
    end
  end
  counts = call('PUBSUB', 'NUMSUB', unpack(channels))
  for i, channel in ipairs(channels) do
    if counts[2 * i] > 0 and type(redis.pcall('PUBLISH', channel, noticeOf(lists[i]))) == 'table' then return false end
  end
  return true
end

-- History is also bounded by its bytes. Everyone reads on before a burst could push their position out of it.
local mustWakeAll = false

local function announceChanges(common)
  if mustWakeAll then redis.pcall('PUBLISH', common, '')
  elseif not announceToEach(common) then redis.pcall('PUBLISH', common, noticeOf(changedKeys)) end
end
`
