import { execFileSync } from 'node:child_process'
import { appendFileSync, realpathSync, statSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { MapReduceOptions } from 'althing/compute'
import { formatBytes } from '../../src/contracts/byte-size.ts'
import { ProcessGroup } from '../../src/node/compute/process-group.ts'
import { scratchFolder } from '../../test/processes/support/scratch-folder.ts'
import { type AreaResult, formatNumber, formatTable } from '../report.ts'
import { rounded } from '../statistics.ts'
import { type WorkerPool, withWorkers } from '../worker-pool.ts'

interface Run {
  readonly name: string
  readonly seconds: number
  /** The peak of all its processes together. */
  readonly memory: number
  readonly note: string
}

const built = (name: string): string => fileURLToPath(new URL(`../map-reduce/${name}.js`, import.meta.url))
const env = { ...process.env, LC_ALL: 'C', NODE: process.execPath, BY_HAND: built('by-hand') }
const words = `tr -cs A-Za-z '\\n' < "$1"`
const peers = {
  wordCount: {
    'by hand': '"$NODE" "$BY_HAND" wordCount "$1"',
    awk: `${words} | awk 'NF { n[$0]++ } END { for (w in n) print w, n[w] }'`,
    sort: `${words} | sort -S 512M | uniq -c | awk 'NF == 2 { print $2, $1 }'`,
  },
  join: {
    'by hand': '"$NODE" "$BY_HAND" join "$1" "$2"',
    awk: `awk 'NR == FNR { u[$1] = $0; next } { print u[$1], $2, $3 }' "$1" "$2"`,
    sort: 'join <(sort -S 256M -k1,1 "$1") <(sort -S 256M -k1,1 "$2")',
  },
}

/** Runs jobs one after the other. Throws unless all runs on the same files give the same lines. */
class Runs {
  readonly all: Run[] = []
  readonly folder = scratchFolder('map-reduce')
  readonly #output = join(this.folder, 'output')
  readonly #digests = new Map<string, string>()

  shell(script: string, ...args: string[]): string {
    return execFileSync('bash', ['-c', script, 'bench', ...args], { env, cwd: this.folder, encoding: 'utf8' })
  }

  async peers(job: keyof typeof peers, files: readonly string[]): Promise<void> {
    for (const [name, script] of Object.entries(peers[job])) {
      const group = new ProcessGroup('bash', ['-c', `${script} > output`, 'bench', ...files], {
        env,
        cwd: this.folder,
        stdio: 'inherit',
      })
      await this.#time(`${job}: ${name}`, files, [group], async () => (await group.ended) ?? '')
    }
  }

  ours(
    name: string,
    { althing, workers }: WorkerPool,
    job: string,
    files: readonly string[],
    options: MapReduceOptions = {},
  ): Promise<void> {
    return this.#time(`${job}: ${name}`, files, workers, async () => {
      const set = await althing.compute.mapReduce<string, string>(job, {
        ...options,
        inputs: files.map((file) => ({ files: file })),
      })
      writeFileSync(this.#output, '')
      for await (const batch of set.batches())
        appendFileSync(this.#output, batch.map(([key, value]) => `${key} ${value}\n`).join(''))
      const [map] = set.stages
      await set.close()
      return `${formatBytes(map?.bytes ?? 0)} moved, ${map?.repeated} of ${map?.tasks} maps repeated`
    })
  }

  async #time(
    name: string,
    files: readonly string[],
    groups: readonly ProcessGroup[],
    work: () => Promise<string>,
  ): Promise<void> {
    process.stderr.write(`${name} ...\n`)
    let memory = 0
    const look = setInterval(() => {
      memory = Math.max(
        memory,
        groups.reduce((sum, group) => sum + (group.use()?.memory ?? 0), 0),
      )
    }, 200)
    const startMs = performance.now()
    const note = await work().finally(() => clearInterval(look))
    this.all.push({ name, seconds: (performance.now() - startMs) / 1_000, memory, note })
    const digest = this.shell('sort output | cksum')
    if (digest !== (this.#digests.get(files.join()) ?? digest))
      throw new Error(`${name} gives another result than the run before it`)
    this.#digests.set(files.join(), digest)
  }
}

/** Word count over the text file `$ALTHING_BENCH_TEXT`, and a join of generated tables, with one worker for each core. */
export async function benchMapReduce(print: (text: string) => void): Promise<AreaResult> {
  const given = process.env['ALTHING_BENCH_TEXT']
  if (given === undefined)
    throw new Error('set ALTHING_BENCH_TEXT to a large text file; bench/README.md names one')
  const text = realpathSync(given)
  const runs = new Runs()
  const [sample = '', ...tables] = ['sample', 'users', 'orders'].map((name) => join(runs.folder, name))
  runs.shell('head -c 33554432 "$1" > sample', text)
  runs.shell(`awk 'BEGIN { for (i = 0; i < 2e6; i++) print "u" i, "name-of-user-" i }' > users`)
  runs.shell(
    `awk 'BEGIN { srand(1); for (i = 0; i < 6e6; i++) print "u" int(rand() * 2e6), "order-" i, i % 997 }' > orders`,
  )
  const cores = Math.max(2, availableParallelism())
  const args = [
    built('jobs'),
    '--cpu',
    '1',
    '--memory',
    '1GiB',
    '--ttl',
    '3s',
    '--folders',
    runs.folder,
    dirname(text),
  ]
  await runs.peers('wordCount', [text])
  await runs.peers('join', tables)
  await withWorkers(cores, args, async (pool) => {
    await runs.ours('Althing', pool, 'wordCount', [text])
    await runs.ours('Althing', pool, 'join', tables)
    for (const job of ['uncombined', 'wordCount'])
      for (const compress of [false, true])
        await runs.ours(compress ? '32 MiB, compressed' : '32 MiB', pool, job, [sample], { compress })
  })
  // The workers that are left must still fill the cores.
  await withWorkers(2 * cores, args, (pool) =>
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
  const rateOf = (who: string): number =>
    statSync(text).size /
    1024 ** 2 /
    (runs.all.find(({ name }) => name === `wordCount: ${who}`) as Run).seconds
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
