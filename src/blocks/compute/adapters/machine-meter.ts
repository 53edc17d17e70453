import { readFileSync, statfsSync } from 'node:fs'
import { availableParallelism, cpus, freemem, networkInterfaces, totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import type { Measured } from '../records.ts'
import { milliPerCore, type ResourceOptions, type Resources, resourcesFrom } from '../resources.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import { NodeLoopDelayMeter } from '../../../world/loop-delay.ts'
import type { Warden } from './warden.ts'

const bytesPerMegabit = 125_000
const loopLookMs = 200
const megabitsDefault = 1_000

/** What a worker has and uses. Where it was given a part of the machine, only the use of its tasks counts; otherwise that of all programs. */
export class MachineMeter {
  readonly capacity: Resources
  readonly #clock: Clock
  readonly #folder: string
  readonly #sharesCpu: boolean
  readonly #sharesMemory: boolean
  #loop: NodeLoopDelayMeter | undefined
  #tasksHere = 0
  #ranHere = false
  /** Of this process, before its running tasks began. */
  #idleRss = 0
  #last: ReturnType<typeof counters>

  /** Throws `invalid-argument`. */
  constructor(clock: Clock, folder: string, given: ResourceOptions) {
    const { blocks, bsize } = statfsSync(folder)
    // A container's limit.
    const [quota = 0, period = 1] = systemText('/sys/fs/cgroup/cpu.max').split(' ').map(Number)
    this.capacity = resourcesFrom(given, {
      cpu: Math.round(milliPerCore * Math.min(availableParallelism(), quota / period || Infinity)),
      memory: Math.min(totalmem(), process.constrainedMemory() || Infinity),
      disk: blocks * bsize,
      network: bytesPerMegabit * (Math.max(0, ...ofInterfaces(interfaceNames(), 'speed')) || megabitsDefault),
    })
    this.#clock = clock
    this.#folder = folder
    this.#sharesCpu = this.capacity.cpu < milliPerCore * cpus().length
    this.#sharesMemory = this.capacity.memory < totalmem()
    this.#last = counters(clock, this.#sharesCpu)
  }

  /** This process counts only while tasks run in it. */
  async runHere<T>(task: () => Promise<T>): Promise<T> {
    if (!this.#ranHere) this.#idleRss = process.memoryUsage.rss()
    this.#ranHere = true
    this.#tasksHere++
    try {
      return await task()
    } finally {
      this.#tasksHere--
    }
  }

  measure(warden: Warden, idleMemory: number): Measured {
    const before = this.#last
    const now = counters(this.#clock, this.#sharesCpu)
    this.#last = now
    const passedMs = Math.max(1_000, now.atMs - before.atMs)
    const perSecond = (name: keyof typeof now): number =>
      Math.max(0, Math.round((1_000 * (now[name] - before[name])) / passedMs))
    const { tasks, cpu, memory } = warden.report(passedMs)
    const rss = process.memoryUsage.rss()
    const ownMemory = memory + idleMemory + rss
    const cpuHere = this.#ranHere ? perSecond('ownMs') : 0
    const memoryHere = this.#tasksHere > 0 ? Math.max(0, rss - this.#idleRss) : 0
    this.#ranHere = this.#tasksHere > 0
    // Only Linux counts caches that it can drop as free.
    const freeMemory = process.platform === 'linux' ? freemem() : totalmem() - ownMemory
    const disk = this.#disk()
    const heap = getHeapStatistics()
    if (this.#clock.isFake) this.#loop?.close()
    else this.#loop ??= new NodeLoopDelayMeter(loopLookMs)
    const loopDelayMs = Math.round(this.#loop?.read().maxMs ?? 0)
    this.#loop?.reset()
    return {
      use: {
        cpu: this.#sharesCpu ? cpu + cpuHere : perSecond('busyMs'),
        memory: this.#sharesMemory ? memory + memoryHere : totalmem() - freeMemory,
        disk: Math.max(0, this.capacity.disk - disk),
        network: Math.max(perSecond('received'), perSecond('sent')),
      },
      available: { memory: freeMemory, disk },
      loopDelayMs,
      heap: heap.used_heap_size / heap.heap_size_limit,
      tasks,
    }
  }

  close(): void {
    this.#loop?.close()
  }

  #disk(): number {
    try {
      const { bavail, bsize } = statfsSync(this.#folder)
      return bavail * bsize
    } catch {
      // A folder that is gone has no room.
      return 0
    }
  }
}

function counters(clock: Clock, sharesCpu: boolean) {
  const names = interfaceNames()
  const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0)
  const { user, system } = process.cpuUsage()
  return {
    atMs: clock.monotonicMs(),
    ownMs: (user + system) / 1_000,
    busyMs: sharesCpu ? 0 : sum(cpus().map(({ times }) => times.user + times.nice + times.sys + times.irq)),
    received: sum(ofInterfaces(names, 'statistics/rx_bytes')),
    sent: sum(ofInterfaces(names, 'statistics/tx_bytes')),
  }
}

function interfaceNames(): string[] {
  const outer = Object.entries(networkInterfaces()).filter(
    ([, addresses]) => addresses?.[0]?.internal === false,
  )
  return outer.map(([name]) => name)
}

function ofInterfaces(names: readonly string[], file: string): number[] {
  return names.map((name) => Number(systemText(`/sys/class/net/${name}/${file}`)))
}

/** Empty where the system has no such file. */
function systemText(path: string): string {
  try {
    return readFileSync(path, 'latin1')
  } catch {
    return ''
  }
}
