// One producer or worker of the queue benchmarks. It loads only the library that it measures.
import { readFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { answerParent } from '../scale/bench-process.ts'
import type { JobData, QueueDriver, QueueTarget } from './queue-driver.ts'

const drivers: Record<QueueTarget['kind'], (target: QueueTarget) => Promise<QueueDriver>> = {
  althing: async (target) => (await import('./our-queue.ts')).openOurQueue(target),
  bullmq: async (target) => (await import('./bullmq-queue.ts')).openBullmqQueue(target),
  'pg-boss': async (target) => (await import('./pg-boss-queue.ts')).openPgBossQueue(target),
  graphile: async (target) => (await import('./graphile-queue.ts')).openGraphileQueue(target),
}

const payload = 'x'.repeat(100)
const bulkJobs = 1_000
/** Lets the worker become idle between the jobs whose delay is measured. */
const trickleMs = 5

/** The same clock in every process of a machine. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6
const noProgress = () => ({ done: 0, startMs: nowMs(), firstMs: 0, lastMs: 0, delaysMs: [] as number[] })

let queue: QueueDriver
let worker: { close(): Promise<unknown> } | undefined
let progress = noProgress()

/** On Linux, `maxRSS` starts at the size of the parent process. */
function peakKibibytes(): number {
  if (process.platform !== 'linux') return process.resourceUsage().maxRSS
  return Number(/VmHWM:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'latin1'))?.[1])
}

function handle({ addedMs }: JobData): void {
  progress.lastMs = nowMs()
  if (progress.done++ === 0) progress.firstMs = progress.lastMs
  if (addedMs !== undefined) progress.delaysMs.push(progress.lastMs - addedMs)
}

/** Resolves with how often `step` ran, and for how long. */
async function repeat(seconds: number, inFlight: number, step: () => Promise<unknown>) {
  const beganMs = nowMs()
  let jobs = 0
  const loop = async (): Promise<void> => {
    for (; nowMs() < beganMs + 1_000 * seconds; jobs++) await step()
  }
  await Promise.all(Array.from({ length: inFlight }, loop))
  return { jobs, ms: nowMs() - beganMs }
}

const calls = {
  async open(target: QueueTarget) {
    queue = await drivers[target.kind](target)
  },
  add: ({ seconds, inFlight }: { seconds: number; inFlight: number }) =>
    repeat(seconds, inFlight, () => queue.add({ payload })),
  trickle: (seconds: number) =>
    repeat(seconds, 1, () => queue.add({ payload, addedMs: nowMs() }).then(() => pause(trickleMs))),
  async fill(jobs: number) {
    for (let left = jobs; left > 0; left -= bulkJobs)
      await queue.addMany(Array.from({ length: Math.min(left, bulkJobs) }, () => ({ payload })))
  },
  async work(concurrency: number) {
    progress = noProgress()
    worker = await queue.work(handle, concurrency)
  },
  done: async () => progress.done,
  async stop() {
    await worker?.close()
    return { ...progress, peakMebibytes: peakKibibytes() / 1024 }
  },
  async inspect() {
    await queue.inspect?.()
  },
  async close() {
    await queue.close()
  },
}

export type QueueCalls = typeof calls
answerParent(calls)
