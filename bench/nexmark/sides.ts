// Both sides get the same events as JSON on the local disk, run in one process, and leave their rows there.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, delimiter, join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { type Althing, open } from 'althing'
import { ProcessTree } from '../../src/blocks/compute/adapters/process-tree.ts'
import { eventAt, maxDelaySeconds, tables } from './events.ts'
import { type Query, queries } from './queries.ts'

export interface DataSet {
  readonly name: string
  readonly events: number
  /** Of our topics and operators. Flink always reads one file. */
  readonly partitions: number
}

export interface Job {
  readonly data: DataSet
  readonly query: string
}

export interface Cost {
  readonly cpuSeconds: number
  /** The peak of anonymous resident memory. */
  readonly memory: number
}

/** Where `scripts/install/servers.mjs` puts the jars. */
const jars = resolve('.cache/flink')
const sources = {
  person: 'id BIGINT, name STRING, city STRING, state STRING',
  auction: 'id BIGINT, seller BIGINT, category BIGINT',
  bid: 'auction BIGINT, bidder BIGINT, price BIGINT',
}
const batchEvents = 20_000

export class Sides {
  readonly #folder: string
  readonly #url: string

  constructor(folder: string) {
    if (!existsSync(jars))
      throw new Error('Flink is not installed: `npm run bench -- nexmark` needs Maven and Java 17')
    this.#folder = folder
    this.#url = `file:${join(folder, 'althing')}`
  }

  async load({ name, events, partitions }: DataSet): Promise<void> {
    mkdirSync(join(this.#folder, name))
    await using althing = await this.#open()
    for (let from = 0; from < events; from += batchEvents) {
      const batch = Array.from({ length: Math.min(batchEvents, events - from) }, (_, i) => eventAt(from + i))
      for (const table of tables) {
        const rows = batch.flatMap(([own, data]) => (own === table ? [data] : []))
        appendFileSync(
          join(this.#folder, name, table),
          rows.map((row) => `${JSON.stringify(row)}\n`).join(''),
        )
        const messages = rows.map((data, i) => ({ data, key: partitions > 1 ? String(i) : undefined }))
        await althing.topics.open(`${name}-${table}`, { partitions }).publishMany(messages)
      }
    }
  }

  runOurs(jobs: readonly Job[]): Promise<Cost[]> {
    const runner = fileURLToPath(new URL('./our-runner.js', import.meta.url))
    return costsOf(process.execPath, [
      runner,
      this.#url,
      ...jobs.map(({ data, query }) => `${data.name}/${query}`),
    ])
  }

  runFlink(jobs: readonly Job[]): Promise<Cost[]> {
    const files = jobs.map((job) => {
      writeFileSync(`${this.#output(job)}.sql`, this.#statements(job).join(';'))
      return `${this.#output(job)}.sql`
    })
    const path = readdirSync(jars, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.jar'))
      .map((file) => join(jars, file))
    const java = [
      '-XX:+UseParallelGC',
      '-Xmx1g',
      `-Djava.io.tmpdir=${this.#folder}`,
      '-cp',
      path.join(delimiter),
    ]
    return costsOf('java', [...java, 'bench/nexmark/FlinkRunner.java', ...files])
  }

  /** In one spelling, and sorted. */
  async rowsOf(job: Job): Promise<{ ours: string[]; flink: string[] }> {
    await using althing = await this.#open()
    const ours: string[] = []
    for await (const { data } of althing.topics.open(`${job.data.name}-${job.query}`).read({ until: 'end' }))
      ours.push(rowText(data as object))
    // Hidden files are not committed.
    const flink = readdirSync(this.#output(job))
      .filter((file) => !file.startsWith('.'))
      .flatMap((file) => readFileSync(join(this.#output(job), file), 'utf8').split('\n'))
      .flatMap((line) => (line === '' ? [] : [rowText(JSON.parse(line) as object)]))
    return { ours: ours.sort(), flink: flink.sort() }
  }

  #open(): Promise<Althing> {
    return open(this.#url, { timeout: '60s' })
  }

  #output({ data, query }: Job): string {
    return join(this.#folder, data.name, query)
  }

  #statements(job: Job): string[] {
    const { columns, sql } = queries[job.query] as Query
    const file = (path: string): string =>
      `WITH ('connector' = 'filesystem', 'path' = '${path}', 'format' = 'json', 'json.timestamp-format.standard' = 'ISO-8601')`
    const time = `ts AS TO_TIMESTAMP_LTZ(\`at\`, 3), WATERMARK FOR ts AS ts - INTERVAL '${maxDelaySeconds}' SECOND`
    return [
      ...tables.map(
        (table) =>
          `CREATE TABLE ${table} (${sources[table]}, \`at\` BIGINT, extra STRING, ${time}) ${file(join(this.#folder, job.data.name, table))}`,
      ),
      `CREATE TABLE results (${columns}) ${file(this.#output(job))}`,
      `INSERT INTO results ${sql}`,
    ]
  }
}

/** Flink writes the edges of windows as text. */
function rowText(row: object): string {
  const fields = Object.entries(row).map(([name, value]) =>
    name.endsWith('Ms') && typeof value === 'string'
      ? `${name}=${Date.parse(`${value}Z`)}`
      : `${name}=${JSON.stringify(value)}`,
  )
  return fields.sort().join(' ')
}

/** The program prints a line of CPU seconds after each job. */
async function costsOf(program: string, args: readonly string[]): Promise<Cost[]> {
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(child, 'exit')
  const tree = new ProcessTree(String(child.pid))
  const costs: Cost[] = []
  let memory = 0
  const look = (): number => (memory = Math.max(memory, tree.use()?.memory ?? 0))
  const timer = setInterval(look, 100)
  for await (const line of createInterface({ input: child.stdout })) {
    costs.push({ cpuSeconds: Number(line), memory: look() })
    memory = 0
    process.stderr.write(`${basename(program)}, job ${costs.length}: ${line} CPU s\n`)
  }
  clearInterval(timer)
  const [code] = await ended
  if (code !== 0) throw new Error(`${program} has ended with ${code}`)
  return costs
}
