import { availableParallelism, cpus, type CpuInfo, totalmem } from 'node:os'
import { setTimeout } from 'node:timers/promises'

export interface Machine {
  readonly cores: number
  /** These three are absent where they were not recorded. */
  readonly processor?: string
  readonly memoryGiB?: number
  readonly node?: string
}

/** What other programs did with the processors just before and after a run. */
export type Load = 'idle' | 'busy' | 'overloaded'

const lookMs = 2_000

export function thisMachine(): Machine {
  const processor = cpus()[0]?.model.replaceAll(/\s+/g, ' ').trim()
  const bytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)
  return {
    cores: availableParallelism(),
    ...(processor && { processor }),
    memoryGiB: Math.round(bytes / 1024 ** 3),
    node: process.versions.node,
  }
}

/** The share of all processors that is in use, over the next two seconds. */
export async function busyShareNow(): Promise<number> {
  const before = cpus()
  await setTimeout(lookMs)
  return busyShare(before, cpus())
}

type Processors = readonly Pick<CpuInfo, 'times'>[]

export function busyShare(before: Processors, after: Processors): number {
  const grown = (of: (times: CpuInfo['times']) => number): number => {
    const sum = (all: Processors): number => all.reduce((ms, { times }) => ms + of(times), 0)
    return sum(after) - sum(before)
  }
  const busyMs = grown(({ user, nice, sys, irq }) => user + nice + sys + irq)
  return busyMs === 0 ? 0 : busyMs / (busyMs + grown(({ idle }) => idle))
}

export function loadOf(busyShares: readonly number[]): Load {
  const most = Math.max(...busyShares)
  if (most < 0.15) return 'idle'
  return most < 0.9 ? 'busy' : 'overloaded'
}
