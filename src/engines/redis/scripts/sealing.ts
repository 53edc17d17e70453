/** A sealed store, which has moved elsewhere, has this id followed by the forwarding note. */
export const sealedIdentity = 'sealed: '

/**
 * Seals or unseals a store. A seal breaks what every script checks anyway: the store's id, and the types of two keys.
 * KEYS: the store's, then the topics and where they are kept while sealed. ARGV: part, note or ''.
 */
export const sealMain = String.raw`
local TOPICS, ASIDE, part, note = KEYS[11], KEYS[12], ARGV[1], ARGV[2]
local key = part == 'log' and TOPICS or MARKS
if part == 'blobs' or (call('TYPE', key).ok == 'list') == (note ~= '') then return end
if part == 'store' then
  local ids = call('HMGET', META, 'id', 'formerId')
  call('HSET', META, 'id', note == '' and ids[2] or '${sealedIdentity}' .. note, 'formerId', ids[1])
elseif note == '' and call('HLEN', ASIDE) > 0 then return call('RENAME', ASIDE, TOPICS)
elseif note ~= '' and call('HLEN', TOPICS) > 0 then call('RENAME', TOPICS, ASIDE) end
call('DEL', key)
if note ~= '' then call('RPUSH', key, note) end
`
