/**
 * `INFO` for scripts whose first key is META. Redis Cloud and Redis Enterprise refuse it there, and other servers
 * omit `run_id`. Clients then store the fields that scripts need in `toldInfo`, each time they connect.
 */
export const serverInfo = String.raw`
local toldInfo
local function serverInfo(...)
  local text = redis.pcall('INFO', ...)
  if type(text) == 'string' and (... ~= 'server' or string.find(text, 'run_id:', 1, true)) then return text end
  local meta = redis.call('HMGET', KEYS[1], 'id', 'toldInfo')
  if meta[1] and not meta[2] then error(text) end
  toldInfo = meta[2] or 'role:master run_id:unknown'
  return toldInfo
end
`

/** A script that returns 1 if scripts can read the server's `run_id` from `INFO`. */
export const infoProbe =
  "local text = redis.pcall('INFO', 'server', 'replication') return type(text) == 'string' and string.find(text, 'run_id:', 1, true) and 1 or 0"

/** The value of `toldInfo` for a reply to `INFO`. A replica refuses to store it, so its server is a primary. */
export function toldInfoOf(info: string): string {
  const lines = info.match(/^(run_id|maxmemory|used_memory|cluster_enabled):\w+/gm) ?? []
  return ['role:master', ...lines, 'run_id:unknown'].join('\n')
}
