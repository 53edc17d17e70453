import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { isOnPath } from '../../test/engines/servers/is-on-path.ts'
import { temporaryFolder } from '../../test/engines/servers/server-process.ts'

export interface WrkReport {
  readonly requestsPerSecond: number
  readonly p99Ms: number
}

export function wrkUnavailable(): string | undefined {
  return isOnPath('wrk') ? undefined : 'wrk is not on PATH (Debian package wrk)'
}

/** Requests of 1,000 users in turn, with the fields that a program's client sends. */
const script = `
local requests = {}
init = function()
  for user = 1, 1000 do
    requests[user] = wrk.format("GET", "/api/items?page=" .. user, {
      ["Accept"] = "application/json", ["User-Agent"] = "shop/1.0", ["Accept-Encoding"] = "gzip", ["X-User-Id"] = "u" .. user })
  end
end
local turn = 0
request = function()
  turn = turn % 1000 + 1
  return requests[turn]
end
done = function(summary, latency)
  local errors = summary.errors
  io.write(string.format('{"requests":%d,"durationUs":%d,"p99Us":%d,"errors":%d}\\n', summary.requests, summary.duration,
    latency:percentile(99), errors.connect + errors.read + errors.write + errors.status + errors.timeout))
end
`

/** Each connection waits for a reply before its next request. Rejects when any request fails. */
export async function runWrk(url: string, connections: number, seconds: number): Promise<WrkReport> {
  const folder = temporaryFolder('wrk')
  try {
    const file = path.join(folder.path, 'requests.lua')
    writeFileSync(file, script)
    const args = ['-t1', `-c${connections}`, `-d${seconds}s`, '--timeout', '10s', '-s', file, url]
    const timeout = (seconds + 30) * 1_000
    const { stdout } = await promisify(execFile)('wrk', args, { timeout, killSignal: 'SIGKILL' })
    return reportFrom(stdout)
  } finally {
    folder.remove()
  }
}

function reportFrom(output: string): WrkReport {
  const line = output.split('\n').find((each) => each.startsWith('{')) ?? '{}'
  const { requests = 0, durationUs, p99Us, errors } = JSON.parse(line) as Record<string, number>
  if (requests === 0 || durationUs === undefined || p99Us === undefined || errors !== 0)
    throw new Error(`wrk did not give a clean result:\n${output}`)
  return { requestsPerSecond: (requests * 1_000_000) / durationUs, p99Ms: p99Us / 1_000 }
}
