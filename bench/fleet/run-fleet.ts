import { setTimeout as pause } from 'node:timers/promises'
import { PostgresServer } from '../../test/engines/servers/postgres-server.ts'
import { BenchProcess } from '../scale/bench-process.ts'
import type { FleetCalls } from './fleet-process.ts'
import type { FleetSide } from './fleet-sides.ts'

export interface FleetRequest {
  readonly processes: number
  /** In each process. */
  readonly callers: number
  readonly commitMs: number
  /** Of the warm-up, and again of the measurement. */
  readonly seconds: number
}

export interface FleetReport {
  readonly rate: number
  /** Of the slowest process. */
  readonly p99Ms: number
  /** The highest of one count a second. */
  readonly connections: number
}

/** Measures one side on a new server. A failed operation ends the run. */
export async function runFleet(
  side: FleetSide,
  { processes, callers, commitMs, seconds }: FleetRequest,
): Promise<FleetReport> {
  const server = await PostgresServer.start({
    max_connections: String(100 + 12 * processes),
    commit_delay: String(1_000 * commitMs),
    commit_siblings: '0',
  })
  const program = new URL('./fleet-process.js', import.meta.url)
  const fleet = Array.from({ length: processes }, () => new BenchProcess<FleetCalls>(program))
  try {
    for (const member of fleet) await member.ask('open', { side, url: server.url })
    const request = { clients: callers, warmupMs: 1_000 * seconds, measuredMs: 1_000 * seconds }
    const [connections, ...reports] = await Promise.all([
      pause(request.warmupMs).then(() => peakConnections(server, seconds)),
      ...fleet.map((member) => member.ask('run', request)),
    ])
    for (const { failure } of reports) if (failure !== undefined) throw new Error(`${side}: ${failure}`)
    return {
      rate: reports.reduce((sum, { operationsPerSecond }) => sum + operationsPerSecond, 0),
      p99Ms: Math.max(...reports.map(({ p99Ms }) => p99Ms)),
      connections,
    }
  } finally {
    for (const member of fleet) member.kill()
    await server.stop()
  }
}

async function peakConnections(server: PostgresServer, seconds: number): Promise<number> {
  const others = `select from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()`
  let peak = 0
  for (let second = 0; second < seconds; second++) {
    const [rows] = await Promise.all([server.query(others), pause(1_000)])
    peak = Math.max(peak, rows.length)
  }
  return peak
}
