import { layoutVersion } from '../place.ts'

/**
 * The script that opens the store, and creates it if it is missing. `prelude.ts` describes its Redis keys. The script
 * first tries each command that the other scripts use, on the scratch key KEYS[12], because Redis does not roll back
 * a script that an ACL stops halfway. A "guarded" store has extra members by which it notices an eviction.
 *
 * ARGV: the id for a new store, partitions of plain keys (`wanted`), whether to convert an existing store, whether to
 * guard it, and whether a new store is closed to clients with a `keyPrefix`.
 * Returns { identity, layout, epoch, revision, partitions }.
 */
export const foundMain = String.raw`
local TRIED = KEYS[12]
local layout = ${layoutVersion}
local types = { 'hash', 'zset', 'hash', 'hash', 'hash', 'hash', 'zset', 'zset', 'list', 'zset' }
for i, wanted in ipairs(types) do
  local found = call('TYPE', KEYS[i])
  if type(found) == 'table' then found = found.ok end
  local isSeal = KEYS[i] == MARKS and found == 'list'
  if not isSeal and found ~= 'none' and found ~= wanted then fail('ALTHINGTYPE', KEYS[i] .. ' is a ' .. found .. ', not a ' .. wanted) end
end
local info = serverInfo('server', 'replication')
if not string.find(info, 'role:master', 1, true) then fail('READONLY', 'this server is a replica') end
run = string.match(info, 'run_id:(%w+)')

call('DEL', TRIED)
call('HSET', TRIED, 'a', '1')
call('HGET', TRIED, 'a')
call('HMGET', TRIED, 'a', 'b')
call('HEXISTS', TRIED, 'a')
call('HSTRLEN', TRIED, 'a')
call('HLEN', TRIED)
call('HSCAN', TRIED, '0', 'COUNT', 10)
call('PEXPIRE', TRIED, 1000)
call('HDEL', TRIED, 'a')
call('ZADD', TRIED, 'NX', 1, 'a')
call('ZSCORE', TRIED, 'a')
call('ZRANGE', TRIED, 0, 0, 'WITHSCORES')
call('ZRANGEBYSCORE', TRIED, '-inf', '1', 'LIMIT', 0, 1)
call('ZREVRANGEBYSCORE', TRIED, '1', '-inf', 'LIMIT', 0, 1)
call('ZRANGEBYLEX', TRIED, '-', '+', 'LIMIT', 0, 1)
call('ZREVRANGEBYLEX', TRIED, '+', '-', 'LIMIT', 0, 1)
call('ZLEXCOUNT', TRIED, '-', '+')
call('ZREMRANGEBYSCORE', TRIED, '-inf', '(0')
call('ZREM', TRIED, 'a')
call('RPUSH', TRIED, 'a')
call('LRANGE', TRIED, 0, -1)
call('LTRIM', TRIED, 1, 0)

local identity, wanted, converts, guards = take(), takeNumber(), take() == 'true', take() == 'true'
-- A user with narrow permissions gets the form that they allow.
local isAllowed = redis.acl_check_cmd or function() return true end
if wanted > 1 and not isAllowed('SET', string.sub(META, 1, -7) .. '/0}:head', '') then wanted = 1 end
for _, words in ipairs({ { 'GET', TRIED }, { 'MGET', TRIED }, { 'SET', TRIED, '' }, { 'GETRANGE', TRIED, '0', '0' }, { 'PTTL', TRIED }, { 'EXISTS', TRIED }, { 'SCAN', '0' } }) do
  if not isAllowed(unpack(words)) then wanted = 0 end
end

local function guard()
  if not guards then return end
  for _, key in ipairs({ HEADS, DATA, LOG }) do call('HSET', key, '', '') end
  call('ZADD', OWNED, 0, '')
  call('HSET', META, 'guarded', '1')
end

local meta = call('HMGET', META, 'id', 'layout', 'epoch', 'revision', 'partitions', 'guarded', 'run', 'leaseEpoch', 'nextLease', 'seen')
if meta[1] and (not meta[6] or isWhole()) then
  local partitions = tonumber(meta[5] or 0)
  if not meta[5] then call('HSET', META, 'partitions', 0) end
  if converts and (partitions == 0) ~= (wanted == 0) then
    partitions = wanted
    call('HSET', META, 'partitions', wanted)
  end
  guard()
  epoch, revision, leaseEpoch, nextLease, seen = meta[3], tonumber(meta[4]), tonumber(meta[8]), tonumber(meta[9]), tonumber(meta[10])
  -- A client that began in the last run's epoch would take its own first writes for lost ones.
  if meta[7] ~= run and tonumber(meta[2]) == layout then refresh() end
  return { meta[1], tonumber(meta[2]), epoch, revision, partitions }
end
if guards or meta[6] then call('DEL', unpack(KEYS, 1, 10)) end
guard()
local time = readClock()
revision = 1
-- Somewhere, so that the lease of a store that was lost is not another's in this one.
nextLease = tonumber(string.sub(identity, 1, 11), 16) + 1
beginEpoch(time)
call('HSET', META, 'id', identity, 'layout', layout, 'revision', 1, 'compacted', 0, 'purged', 0, 'nextLease', digits(nextLease),
  'run', run, 'epoch', epoch, 'leaseEpoch', 1, 'seen', digits(now), 'partitions', wanted)
if take() == 'true' then call('HSET', META, 'keyPrefix', '') end
if toldInfo then call('HSET', META, 'toldInfo', toldInfo) end
return { identity, layout, epoch, 1, wanted }
`
