import { writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { engineTable } from '../engines/engine-table.ts'
import type { Figure } from '../figure.ts'
import type { BenchOptions } from '../options.ts'
import type { AreaResult } from '../report.ts'
import { untilFirstLine } from '../start-up/first-line.ts'
import { type Installation, install, packInto, pinned } from '../start-up/installation.ts'
import { rounded } from '../statistics.ts'
import { resultOfFigures } from './id-figures.ts'

/** The numbers of one new process. */
type Sample = Readonly<Record<string, number>>
type Measure = () => Promise<Sample>
type Samples = Readonly<Record<string, readonly Sample[]>>

const command = 'node_modules/althing/dist/src/cli/main.cjs'
const mebibyte = 1024 * 1024

/** What each program does after its import, up to the first acknowledged write. */
const firstWrites = {
  job: "await (await library.open(url.href)).queues.open('mails').add({ to: 'ada' })",
  put: "await (await library.open(url.href)).store.put('greeting', 'hello')",
  embedded: "await library.open('memory:')",
  bullmq:
    "await new library.Queue('mails', { connection: { host: url.hostname, port: Number(url.port) } }).add('mail', { to: 'ada' })",
  etcd3: "await new library.Etcd3({ hosts: url.host }).put('greeting').value('hello')",
} as const

/** Time to be ready, memory and installed size: the packed package beside BullMQ and etcd3, each installed into an empty project. */
export async function benchStartUp(
  options: BenchOptions,
  print: (text: string) => void,
): Promise<AreaResult> {
  const loadAtStart = rounded(loadavg()[0] ?? 0)
  const { path, remove } = temporaryFolder('bench-start-up')
  const stops: (() => Promise<void>)[] = []
  try {
    const ours = await install(join(path, 'althing'), await packInto(path))
    const node = await startDev(ours, 'serving')
    stops.push(node.stop)
    const measures = ourMeasures(ours, (JSON.parse(node.line) as { readonly url: string }).url)
    const installed: Record<string, Installation> = {}
    for (const [name, engine, ...clients] of [
      ['bullmq', 'redis', 'ioredis'],
      ['etcd3', 'etcd'],
    ] as const) {
      const peer = await install(join(path, name), ...[name, ...clients].map(pinned))
      installed[name] = peer
      if (engineTable[engine].unavailable() !== undefined) continue
      const server = await engineTable[engine].start()
      stops.push(() => server.stop())
      measures[name] = program(peer, name, name, server.url)
    }
    const samples = await inTurn(options.rounds, measures)
    const figures = [
      ...beside('BullMQ', samples['job'], samples['bullmq'], ours, installed['bullmq']),
      ...beside('etcd3', samples['put'], samples['etcd3'], ours, installed['etcd3']),
      ...alone(samples),
    ]
    const setup = {
      ours: `the packed package on Node.js ${process.versions.node}, with one node that syncs every write`,
      peer: `${pinned('bullmq')} with ${pinned('ioredis')} on Redis, and ${pinned('etcd3')} on etcd; both sync every write`,
      loadAtStart,
    }
    return resultOfFigures(options, figures, setup, print)
  } finally {
    await Promise.allSettled(stops.map((stop) => stop()))
    remove()
  }
}

function startDev({ folder }: Installation, data: string) {
  return untilFirstLine(folder, command, 'dev', '--json', '--data', data)
}

function ourMeasures(ours: Installation, url: string): Record<string, Measure> {
  const timed = async (starting: ReturnType<typeof untilFirstLine>): Promise<Sample> => {
    const { ms, stop } = await starting
    await stop()
    return { ms }
  }
  let nodes = 0
  return {
    job: program(ours, 'althing', 'job', url),
    put: program(ours, 'althing', 'put', url),
    embedded: program(ours, 'althing', 'embedded', url),
    get: () => timed(untilFirstLine(ours.folder, command, 'get', 'greeting', '--url', url)),
    dev: () => timed(startDev(ours, `new-${++nodes}`)),
    bare: () => timed(untilFirstLine(ours.folder, '--eval', 'console.log()')),
  }
}

function program(
  { folder }: Installation,
  library: string,
  name: keyof typeof firstWrites,
  url: string,
): Measure {
  const text = `const url = new URL(process.argv[2])
const startMs = performance.now()
const library = await import('${library}')
const importMs = performance.now() - startMs
${firstWrites[name]}
console.log(JSON.stringify({ importMs, readyMs: performance.now() - startMs, bytes: process.memoryUsage.rss() }))
`
  writeFileSync(join(folder, `${name}.mjs`), text)
  return async () => {
    const { line, stop } = await untilFirstLine(folder, `${name}.mjs`, url)
    await stop()
    return JSON.parse(line) as Sample
  }
}

/** The first round is not counted: it reads the files from the disk, and makes the key and the queue. */
async function inTurn(rounds: number, measures: Readonly<Record<string, Measure>>): Promise<Samples> {
  const all = Object.entries(measures)
  const samples: Record<string, Sample[]> = {}
  for (let round = 0; round <= rounds; round++) {
    for (const [name, measure] of round % 2 === 0 ? all : all.toReversed()) {
      const sample = await measure()
      if (round > 0) (samples[name] ??= []).push(sample)
    }
  }
  return samples
}

function figure(name: string, unit: string, ours: readonly number[], peer: readonly number[] = []): Figure {
  return { name, unit, better: 'less', ours, peer }
}

function column(samples: readonly Sample[] | undefined, key: string, per = 1): number[] {
  return (samples ?? []).map((sample) => (sample[key] as number) / per)
}

function beside(
  peer: string,
  ours: readonly Sample[] | undefined,
  theirs: readonly Sample[] | undefined,
  ...installations: readonly (Installation | undefined)[]
): Figure[] {
  const measured = (name: string, unit: string, key: string, per?: number) =>
    figure(`${name}, beside ${peer}`, unit, column(ours, key, per), column(theirs, key, per))
  const counted = (name: string, unit: string, of: (installation: Installation) => number) => {
    const [own = [], other = []] = installations.map((each) => (each === undefined ? [] : [of(each)]))
    return figure(`${name}, beside ${peer}`, unit, own, other)
  }
  return [
    measured('import to first write', 'ms', 'readyMs'),
    measured('import', 'ms', 'importMs'),
    measured('resident memory', 'MiB', 'bytes', mebibyte),
    counted('installed size', 'MiB', ({ bytes }) => bytes / mebibyte),
    counted('installed packages', 'packages', ({ packages }) => packages),
  ]
}

function alone(samples: Samples): Figure[] {
  const bounded = (name: string, ours: readonly number[], goalMs: number): Figure => ({
    ...figure(
      `${name}, beside its goal`,
      'ms',
      ours,
      ours.map(() => goalMs),
    ),
    goal: { must: 1 },
  })
  const bareMs = column(samples['bare'], 'ms')
  return [
    bounded("import and open('memory:')", column(samples['embedded'], 'readyMs'), 80),
    {
      ...figure('althing get, beside Node.js alone', 'ms', column(samples['get'], 'ms'), bareMs),
      goal: { must: 0.5 },
    },
    bounded('althing dev', column(samples['dev'], 'ms'), 500),
    figure('Node.js alone', 'ms', bareMs),
  ]
}
