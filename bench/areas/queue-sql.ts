import { PostgresServer } from '../../test/engines/servers/postgres-server.ts'
import type { BenchOptions } from '../options.ts'
import { designs, type Drain, drainRate } from '../queues/sql-designs.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'
import { spreadOf } from '../statistics.ts'

const jobs = 30_000
const drains: readonly Drain[] = [
  { jobs, connections: 8, keepsResults: false },
  { jobs, connections: 4, keepsResults: true },
]

/** What other designs of the queue's tables would gain on a backlog, without any client's cost. */
export async function benchQueueSql(
  { rounds }: Pick<BenchOptions, 'rounds'>,
  print: (text: string) => void,
): Promise<AreaResult> {
  const server = await PostgresServer.start()
  const rates = designs.map(() => drains.map((): number[] => []))
  try {
    for (let round = 0; round < rounds; round++)
      for (const [column, drain] of drains.entries())
        for (const [row, design] of designs.entries())
          rates[row]?.[column]?.push(await drainRate(server.url, design, drain))
  } finally {
    await server.stop()
  }
  const medians = rates.map((row) => row.map((each) => spreadOf(each).median))
  const cell = (rate: number, column: number): string =>
    `${formatNumber(rate)} (${(rate / (medians[0]?.[column] ?? rate)).toFixed(2)})`
  const rows = designs.map(({ name }, row) => [name, ...(medians[row] ?? []).map(cell)])
  print(formatTable(['jobs a second', '8 connections, no results', '4 connections, results kept'], rows))
  const setup = { headline: 'jobs a second in bare SQL', ours: "Althing's design", peer: 'none', rates }
  return { area: 'queue-sql', ours: medians[0]?.[0] ?? null, peer: null, ratio: null, unit: 'jobs/s', setup }
}
