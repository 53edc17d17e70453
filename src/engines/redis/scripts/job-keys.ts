const prefix = '/althing/queues/'

/** The key that exists while the worker holds the job. Its create revision is the delivery's fencing token. */
export function jobFenceKey(queue: string, worker: string, id: string): string {
  return `${prefix}${queue}/active/${worker}/${id}`
}

/** A job's record begins with its token and its worker, in this format of Lua's `struct`. */
export const jobRecordStart = '>ds'

/**
 * Jobs are not stored as keys. This Lua answers conditions and reads on a job's key and its fence key from the job's
 * record, unless a real key has that name.
 */
export const jobKeys = String.raw`
-- As headOf.
local function jobHeadOf(key)
  local queue, path, id = string.match(key, '^${prefix}([^/]+)/(.+)/([^/]+)$')
  local record = queue and call('HGET', string.sub(META, 1, -5) .. 'queues/' .. queue .. '/jobs', id)
  if not record then return nil end
  local token, worker = struct.unpack('${jobRecordStart}', record)
  if path == 'job' then token = 1
  elseif token == 0 or path ~= 'active/' .. worker then return nil end
  return struct.pack('>dddd', token, token, 1, 0), token, token, 1, 0
end

-- The same for two bounds of the index that name one key.
local function jobKeyWithin(low, high)
  local head = low == high and jobHeadOf(string.sub(low, 2))
  return head and { string.sub(low, 2), head, '' }
end
`
