import { setTimeout as pause } from 'node:timers/promises'
import { BenchProcess } from '../scale/bench-process.ts'
import type { QueueTarget } from './queue-driver.ts'
import type { QueueCalls } from './queue-process.ts'

export type WorkerReport = Awaited<ReturnType<QueueCalls['stop']>>

/** Jobs at a time in each process. */
export const concurrency = 25
const stalledMs = 60_000

/** The processes on one queue. They stay from round to round, so that their code is warm. */
export class Crew {
  readonly #target: QueueTarget
  readonly #members: BenchProcess<QueueCalls>[] = []
  #workers: BenchProcess<QueueCalls>[] = []

  constructor(target: QueueTarget) {
    this.#target = target
  }

  /** Processes open one after the other, since the first may create tables. */
  async member(index = 0): Promise<BenchProcess<QueueCalls>> {
    while (this.#members.length <= index) {
      const member = new BenchProcess<QueueCalls>(new URL('./queue-process.js', import.meta.url))
      this.#members.push(member)
      await member.ask('open', this.#target)
    }
    return this.#members[index] as BenchProcess<QueueCalls>
  }

  async fill(jobs: number, member = 0): Promise<void> {
    await (await this.member(member)).ask('fill', jobs)
  }

  async work(processes = 1, atOnce = concurrency): Promise<void> {
    await this.member(processes - 1)
    this.#workers = this.#members.slice(0, processes)
    await Promise.all(this.#workers.map((worker) => worker.ask('work', atOnce)))
  }

  /** Every worker's process adds single jobs. Resolves with their number. */
  async add(seconds: number, inFlight: number): Promise<number> {
    const added = await Promise.all(this.#workers.map((worker) => worker.ask('add', { seconds, inFlight })))
    return added.reduce((sum, { jobs }) => sum + jobs, 0)
  }

  async done(): Promise<number> {
    const counts = await Promise.all(this.#workers.map((worker) => worker.ask('done', undefined)))
    return counts.reduce((sum, count) => sum + count, 0)
  }

  async untilDone(jobs: number): Promise<void> {
    let last = { done: -1, atMs: 0 }
    for (let done = await this.done(); done < jobs; done = await this.done()) {
      if (done > last.done) last = { done, atMs: performance.now() }
      if (performance.now() - last.atMs > stalledMs)
        throw new Error(`${this.#target.kind} has stalled after ${done} of ${jobs} jobs`)
      await pause(50)
    }
  }

  async stopAfter(jobs: number): Promise<WorkerReport[]> {
    await this.untilDone(jobs)
    return await Promise.all(this.#workers.map((worker) => worker.ask('stop', undefined)))
  }

  /** The next call starts new processes. */
  async close(): Promise<void> {
    const members = this.#members.splice(0)
    const closed = Promise.allSettled(members.map((member) => member.ask('close', undefined)))
    await Promise.race([closed, pause(stalledMs, undefined, { ref: false })])
    for (const member of members) member.kill()
  }
}

/** Jobs a second, from the first handler to the last. */
export function rateOf(reports: readonly WorkerReport[]): number {
  const busy = reports.filter(({ done }) => done > 0)
  const ms = Math.max(...busy.map(({ lastMs }) => lastMs)) - Math.min(...busy.map(({ firstMs }) => firstMs))
  return (1_000 * busy.reduce((sum, { done }) => sum + done, 0)) / ms
}
