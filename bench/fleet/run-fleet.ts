import { setTimeout as pause } from 'node:timers/promises'
import { PostgresServer } from '../../test/engines/servers/postgres-server.ts'
import { Fleet } from './fleet.ts'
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
    max_connections: String(100 + 22 * processes),
    commit_delay: String(1_000 * commitMs),
    commit_siblings: '0',
  })
  const fleet = new Fleet(side, server.url)
  try {
    await fleet.growTo(processes)
    const request = { clients: callers, warmupMs: 1_000 * seconds, measuredMs: 1_000 * seconds }
    const [connections, report] = await Promise.all([
      pause(request.warmupMs).then(() => peakConnections(server, seconds)),
      fleet.run(request),
    ])
    return { ...report, connections }
  } finally {
    fleet.kill()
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
