import { formatBytes } from '../../src/core/contracts/byte-size.ts'
import { removeScratchFolders, scratchFolder } from '../../test/processes/support/scratch-folder.ts'
import { queries } from '../nexmark/queries.ts'
import { type Cost, type DataSet, type Job, Sides } from '../nexmark/sides.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'
import { rounded } from '../statistics.ts'

/** Warms both sides up, and checks that partitions change no row. */
const warmUp: DataSet = { name: 'warm', events: 100_000, partitions: 3 }

/** Nexmark's queries beside Apache Flink. Throws unless both give the same rows. `$ALTHING_BENCH_QUERIES` and `$ALTHING_BENCH_EVENTS` narrow a run. */
export async function benchNexmark(print: (text: string) => void): Promise<AreaResult> {
  const names = process.env['ALTHING_BENCH_QUERIES']?.split(',') ?? Object.keys(queries)
  const events = Number(process.env['ALTHING_BENCH_EVENTS'] ?? 2_000_000)
  if (!names.every((name) => Object.hasOwn(queries, name)))
    throw new Error(`ALTHING_BENCH_QUERIES must list some of ${Object.keys(queries).join()}`)
  if (!Number.isSafeInteger(events) || events < warmUp.events)
    throw new Error(`ALTHING_BENCH_EVENTS must be a whole number from ${warmUp.events}`)
  const timed: DataSet = { name: 'timed', events, partitions: 1 }
  const jobs = [warmUp, timed].flatMap((data) => names.map((query) => ({ data, query })))
  try {
    const sides = new Sides(scratchFolder('nexmark'))
    for (const data of [warmUp, timed]) await sides.load(data)
    const [ours, flink] = [await sides.runOurs(jobs), await sides.runFlink(jobs)]
    const figures = []
    for (const [i, job] of jobs.entries()) {
      const rows = sameRows(job, await sides.rowsOf(job))
      if (job.data === timed)
        figures.push({ query: job.query, rows, ours: ours[i] as Cost, flink: flink[i] as Cost })
    }
    const rate = ({ cpuSeconds }: Cost): number => events / cpuSeconds
    print(
      formatTable(
        ['', 'equal rows', 'events/CPU s', 'Flink', 'ratio', 'memory', 'Flink'],
        figures.map((each) => [
          `${each.query}: ${queries[each.query]?.about}`,
          each.rows.toLocaleString('en-US'),
          ...[rate(each.ours), rate(each.flink), rate(each.ours) / rate(each.flink)].map(formatNumber),
          ...[each.ours, each.flink].map(({ memory }) => formatBytes(memory)),
        ]),
      ),
    )
    const [mine, peer] = [
      geometricMean(figures.map((each) => rate(each.ours))),
      geometricMean(figures.map((each) => rate(each.flink))),
    ]
    const setup = { ours: 'one process on file:', peer: 'Flink SQL on a local cluster', events, figures }
    return {
      area: 'nexmark',
      ours: rounded(mine),
      peer: rounded(peer),
      ratio: rounded(mine / peer),
      unit: 'events/CPU s',
      setup,
    }
  } finally {
    removeScratchFolders()
  }
}

/** Returns how many there are. */
function sameRows(
  { data, query }: Job,
  { ours, flink }: Record<'ours' | 'flink', readonly string[]>,
): number {
  if (ours.length > 0 && ours.length === flink.length && ours.every((row, i) => row === flink[i]))
    return ours.length
  const only = (rows: readonly string[], others: ReadonlySet<string>): string =>
    rows
      .filter((row) => !others.has(row))
      .slice(0, 5)
      .join('\n  ')
  throw new Error(
    `${query} on '${data.name}' gives ${ours.length} rows, and Flink ${flink.length}. Only ours:\n  ${only(ours, new Set(flink))}\nOnly Flink's:\n  ${only(flink, new Set(ours))}`,
  )
}

function geometricMean(values: readonly number[]): number {
  return Math.exp(values.reduce((sum, value) => sum + Math.log(value), 0) / values.length)
}
