import { execFileSync } from 'node:child_process'
import { appendFileSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { MapReduceOptions } from 'althing/compute'
import { formatBytes } from '../../src/core/contracts/byte-size.ts'
import { ProcessGroup } from '../../src/blocks/compute/adapters/process-group.ts'
import { ProcessTree } from '../../src/blocks/compute/adapters/process-tree.ts'
import { scratchFolder } from '../../test/processes/support/scratch-folder.ts'
import { type WorkerPool, withWorkers } from '../worker-pool.ts'

export interface Run {
  readonly name: string
  readonly seconds: number
  /** The peak of all its processes together. Althing's are the workers, their tasks, the node and the client. */
  readonly memory: number
  readonly note: string
}

const built = (name: string): string => fileURLToPath(new URL(`./${name}.js`, import.meta.url))
export const cores = Math.max(2, availableParallelism())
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

function memoryOf(trees: readonly Pick<ProcessTree, 'use'>[]): number {
  return trees.reduce((sum, tree) => sum + (tree.use()?.memory ?? 0), 0)
}

/** Of this process without its children, by the same measure as `ProcessTree`. */
function ownMemory(): number {
  if (process.platform !== 'linux') return 0
  return 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1])
}

export type Job = keyof typeof peers

/** Runs jobs one after the other. Throws unless all runs on the same files give the same lines. */
export class Runs {
  readonly all: Run[] = []
  readonly folder = scratchFolder('map-reduce')
  readonly #output = join(this.folder, 'output')
  readonly #digests = new Map<string, string>()
  /** The input files of each job. */
  readonly inputs: { readonly wordCount: readonly [string]; readonly join: readonly string[] }

  /** Takes the text from `$ALTHING_BENCH_TEXT`, and generates the tables of the join. */
  constructor() {
    const text = process.env['ALTHING_BENCH_TEXT']
    if (text === undefined)
      throw new Error('set ALTHING_BENCH_TEXT to a large text file; bench/README.md names one')
    this.inputs = {
      wordCount: [realpathSync(text)],
      join: ['users', 'orders'].map((name) => join(this.folder, name)),
    }
    // The first side must find the text in the page cache, as the others do.
    this.shell('cat "$1" > /dev/null', ...this.inputs.wordCount)
    this.shell(`awk 'BEGIN { for (i = 0; i < 2e6; i++) print "u" i, "name-of-user-" i }' > users`)
    this.shell(
      `awk 'BEGIN { srand(1); for (i = 0; i < 6e6; i++) print "u" int(rand() * 2e6), "order-" i, i % 997 }' > orders`,
    )
  }

  withWorkers(count: number, use: (pool: WorkerPool) => Promise<void>): Promise<void> {
    const folders = [this.folder, dirname(this.inputs.wordCount[0])]
    const args = [built('jobs'), '--cpu', '1', '--memory', '1GiB', '--ttl', '3s', '--folders', ...folders]
    return withWorkers(count, args, use)
  }

  of(job: Job, side: string): Run {
    return this.all.find(({ name }) => name === `${job}: ${side}`) as Run
  }

  shell(script: string, ...args: string[]): string {
    return execFileSync('bash', ['-c', script, 'bench', ...args], { env, cwd: this.folder, encoding: 'utf8' })
  }

  async peers(job: Job, names: readonly (keyof (typeof peers)[Job])[]): Promise<void> {
    const files = this.inputs[job]
    for (const name of names) {
      const script = peers[job][name]
      const group = new ProcessGroup('bash', ['-c', `${script} > output`, 'bench', ...files], {
        env,
        cwd: this.folder,
        stdio: 'inherit',
      })
      await this.#time(
        `${job}: ${name}`,
        files,
        () => memoryOf([group]),
        async () => (await group.ended) ?? '',
      )
    }
  }

  ours(
    name: string,
    { althing, workers, nodePids }: WorkerPool,
    job: string,
    files: readonly string[],
    options: MapReduceOptions = {},
  ): Promise<void> {
    const servers = [...workers, ...nodePids.map((pid) => new ProcessTree(String(pid)))]
    return this.#time(
      `${job}: ${name}`,
      files,
      () => memoryOf(servers) + ownMemory(),
      async () => {
        const set = await althing.compute.mapReduce<string, string>(job, {
          ...options,
          inputs: files.map((file) => ({ files: file, invalidBytes: 'replace' })),
        })
        writeFileSync(this.#output, '')
        // The script and awk do not sort their output either.
        for await (const batch of set.batches({ sorted: false }))
          appendFileSync(this.#output, batch.map(([key, value]) => `${key} ${value}\n`).join(''))
        const [map] = set.stages
        await set.close()
        return `${formatBytes(map?.bytes ?? 0)} moved, ${map?.repeated} of ${map?.tasks} maps repeated`
      },
    )
  }

  async #time(
    name: string,
    files: readonly string[],
    memoryNow: () => number,
    work: () => Promise<string>,
  ): Promise<void> {
    process.stderr.write(`${name} ...\n`)
    let memory = 0
    const look = setInterval(() => {
      memory = Math.max(memory, memoryNow())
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
