import { setTimeout as pause } from 'node:timers/promises'
import { open } from 'althing'
import { temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { formatTable } from '../../src/core/base/format-table.ts'
import type { AreaResult } from '../report.ts'
import { heapMebibytesInUse } from '../scale/heap-in-use.ts'
import { rounded } from '../statistics.ts'

const sizes = [1_000, 100_000, 1_000_000] as const
const sample = 5_000
const payload = 'x'.repeat(100)

interface SizeFigures {
  readonly waiting: number
  readonly addUs: number
  readonly takeUs: number
  readonly bytesPerJob: number
  readonly startMs: number
}

/** Processor time to add a job and to do one while so many wait, the memory of each, and the start with them. On the embedded engine. */
export async function benchQueueSize(print: (text: string) => void): Promise<AreaResult> {
  const folder = temporaryFolder('queue-size')
  const figures: SizeFigures[] = []
  try {
    for (const waiting of sizes) figures.push(await figuresAt(`file:${folder.path}`, waiting))
  } finally {
    folder.remove()
  }
  print(
    formatTable([
      ['waiting jobs', 'add, µs of CPU', 'take and do, µs of CPU', 'bytes of memory each', 'start, ms'],
      ...figures.map((each) => Object.values(each).map(String)),
    ]),
  )
  const [small, , large] = figures as [SizeFigures, SizeFigures, SizeFigures]
  return {
    area: 'queue-size',
    ours: large.addUs + large.takeUs,
    peer: small.addUs + small.takeUs,
    ratio: null,
    unit: 'µs',
    setup: { sample, figures, ours: 'one process, file:', peer: 'the same with 1,000 waiting jobs' },
  }
}

async function figuresAt(url: string, waiting: number): Promise<SizeFigures> {
  await fill(url, waiting)
  const memory = await memoryBytes()
  const beganMs = performance.now()
  const althing = await open(url)
  const queue = althing.queues.open('size', { jobsMax: 10_000_000, results: { most: 0 } })
  let left = 0
  let finished: () => void = () => undefined
  const handler = (): void => {
    left -= 1
    if (left === 0) finished()
  }
  // The first job is begun once all are known.
  const started = new Promise<void>((resolve) => {
    finished = resolve
    left = 1
  })
  const first = queue.process(handler, { concurrency: 1 })
  await started
  const startMs = Math.round(performance.now() - beganMs)
  await first.drain()
  const bytesPerJob = Math.round(((await memoryBytes()) - memory) / waiting)
  const addUs = await processorUs(async () => {
    const adder = async (): Promise<void> => {
      for (let job = 0; job < sample / 50; job++) await queue.add({ payload })
    }
    await Promise.all(Array.from({ length: 50 }, adder))
  })
  left = sample
  const done = new Promise<void>((resolve) => {
    finished = resolve
  })
  const worker = queue.process(handler, { concurrency: 50 })
  // Reading all jobs is the start, and not part of each.
  const takeUs = await processorUs(() => done)
  await worker.drain()
  await althing.close()
  return { waiting, addUs, takeUs, bytesPerJob, startMs }
}

async function fill(url: string, waiting: number): Promise<void> {
  const althing = await open(url)
  const queue = althing.queues.open('size', { jobsMax: 10_000_000 })
  const known = (await althing.queues.overview.list()).find(({ name }) => name === 'size')
  for (let left = waiting - (known?.waiting ?? 0); left > 0; left -= 1_000)
    await queue.addMany(Array.from({ length: Math.min(left, 1_000) }, () => ({ data: { payload } })))
  await althing.close()
}

async function processorUs(run: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage()
  await run()
  const { user, system } = process.cpuUsage(before)
  return rounded((user + system) / sample)
}

/** One collection is not enough: buffers are freed after it, and pending callbacks keep what was just closed. */
async function memoryBytes(): Promise<number> {
  for (let i = 0; i < 3; i++) {
    heapMebibytesInUse()
    await pause(20)
  }
  return heapMebibytesInUse() * 1024 * 1024 + process.memoryUsage().external
}
