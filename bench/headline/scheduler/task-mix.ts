// The same tasks, arrivals and figures for real workers and simulated ones.
import type { ComputeService, TaskOptions } from 'althing/compute'
import { pause } from '../../../src/core/contracts/waiting.ts'
import type { World } from '../../../src/core/contracts/world.ts'
import { SeededRandom } from '../../../src/testing/world/seeded-random.ts'

export const workerSize = { cpu: 0.25, memoryMiB: 512 } as const

/** What a task really does: it fills memory, computes, and waits as for a network. */
export interface Work {
  readonly cpuMs: number
  readonly waitMs: number
  readonly memoryMiB: number
}

const encode = { work: { cpuMs: 900, waitMs: 0, memoryMiB: 0 }, needs: { cpu: 0.1, memory: '48MiB' } }
const index = { work: { cpuMs: 300, waitMs: 2_000, memoryMiB: 256 }, needs: { cpu: 0.05, memory: '288MiB' } }
const download = { work: { cpuMs: 50, waitMs: 4_000, memoryMiB: 0 }, needs: { cpu: 0.01, memory: '48MiB' } }
const mix = [encode, index, download, download]

/** A number is a pool with so many slots per worker, which knows nothing of what tasks need. */
export type Placement = number | 'Althing'

/** Rounded down, so that all slots fit. A task may use what the others leave. */
const slotOf = (slots: number): TaskOptions => ({
  cpu: Math.floor((1_000 * workerSize.cpu) / slots) / 1_000,
  memory: `${Math.floor(workerSize.memoryMiB / slots)}MiB`,
  maxMemory: `${workerSize.memoryMiB}MiB`,
})

export interface Fleet {
  readonly world: World
  readonly compute: ComputeService
  readonly workers: number
  /** Processor time of the workers with their tasks, so far. */
  usedMs(): number
}

export interface MixFigures {
  readonly utilisation: number
  /** The work of completed tasks as a share of the caps: without overhead and killed attempts. */
  readonly useful: number
  /** Tasks that still wait at the end count with their wait so far. */
  readonly waitSeconds: number
  readonly perSecond: number
}

export interface MixOptions {
  readonly seconds: number
  /** The work that arrives, as a share of the caps. */
  readonly load: number
}

const warmUpMs = 10_000

export async function runMix(
  fleet: Fleet,
  placement: Placement,
  { seconds, load }: MixOptions,
): Promise<MixFigures> {
  const { world, compute } = fleet
  const cores = fleet.workers * workerSize.cpu
  const gapMs = mix.reduce((sum, { work }) => sum + work.cpuMs, 0) / mix.length / (cores * load)
  const random = new SeededRandom(1)
  const tasks: { readonly atMs: number; readonly work: Work; startMs?: number; endMs?: number }[] = []
  const beginMs = world.clock.wallMs() + warmUpMs
  const usedBefore = pause(world, warmUpMs).then(() => fleet.usedMs())
  let kinds: typeof mix = []
  for (let atMs = beginMs - warmUpMs; atMs < beginMs + seconds * 1_000; atMs += gapMs) {
    await pause(world, Math.max(0, atMs - world.clock.wallMs()))
    if (kinds.length === 0) kinds = [...mix]
    const [{ work, needs } = encode] = kinds.splice(random.integer(0, kinds.length - 1), 1)
    const task = { atMs, work }
    const request = placement === 'Althing' ? needs : slotOf(placement)
    const options = { ...request, attempts: 1_000, id: String(tasks.push(task) - 1) }
    // What has not ended when the time is up is rejected with `closed`.
    compute.run<number>('work', work, options).then(
      (startMs) => Object.assign(task, { startMs, endMs: world.clock.wallMs() }),
      () => {},
    )
  }
  const [endMs, usedMs] = [world.clock.wallMs(), fleet.usedMs() - (await usedBefore)]
  const done = tasks.filter((task) => (task.endMs ?? 0) > beginMs)
  for (const { id, state, sinceMs } of (await compute.status({ limit: 10 * fleet.workers })).tasks)
    if (state === 'running') Object.assign(tasks[Number(id)] ?? {}, { startMs: sinceMs })
  const capMs = cores * (endMs - beginMs)
  return {
    utilisation: usedMs / capMs,
    useful: done.reduce((sum, { work }) => sum + work.cpuMs, 0) / capMs,
    waitSeconds:
      tasks.reduce((sum, { atMs, startMs = endMs }) => sum + startMs - atMs, 0) / tasks.length / 1_000,
    perSecond: (1_000 * done.length) / (endMs - beginMs),
  }
}
