import { statSync } from 'node:fs'
import { join } from 'node:path'
import { formatBytes } from '../../src/core/contracts/byte-size.ts'
import { cores, Runs } from '../map-reduce/runs.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'
import { rounded } from '../statistics.ts'

/** Word count over the text file `$ALTHING_BENCH_TEXT`, and a join of generated tables, with one worker for each core. */
export async function benchMapReduce(print: (text: string) => void): Promise<AreaResult> {
  const runs = new Runs()
  const [text] = runs.inputs.wordCount
  const sample = join(runs.folder, 'sample')
  runs.shell('head -c 33554432 "$1" > sample', text)
  for (const job of ['wordCount', 'join'] as const) await runs.peers(job, ['by hand', 'awk', 'sort'])
  await runs.withWorkers(cores, async (pool) => {
    await runs.ours('Althing', pool, 'wordCount', [text])
    await runs.ours('Althing', pool, 'join', runs.inputs.join)
    for (const job of ['uncombined', 'wordCount'])
      for (const compress of [false, true])
        await runs.ours(compress ? '32 MiB, compressed' : '32 MiB', pool, job, [sample], { compress })
  })
  // The workers that are left must still fill the cores.
  await runs.withWorkers(2 * cores, (pool) =>
    runs.ours(`1 of ${2 * cores} workers killed half way`, pool, 'wordCount', [text], {
      onProgress: ([map]) => {
        if (map !== undefined && map.done >= map.tasks / 2) pool.workers[0]?.signal('SIGKILL')
      },
    }),
  )
  print(
    formatTable(
      ['', 'seconds', 'memory', ''],
      runs.all.map(({ name, seconds, memory, note }) => [
        name,
        formatNumber(seconds),
        formatBytes(memory),
        note,
      ]),
    ),
  )
  const rateOf = (who: string): number => statSync(text).size / 1024 ** 2 / runs.of('wordCount', who).seconds
  const [ours, peer] = [rateOf('Althing'), rateOf('by hand')]
  const setup = {
    ours: `word count on ${cores} workers of one core`,
    peer: 'written by hand, in one process',
    runs: runs.all,
  }
  return {
    area: 'map-reduce',
    ours: rounded(ours),
    peer: rounded(peer),
    ratio: rounded(ours / peer),
    unit: 'MiB/s',
    setup,
  }
}
