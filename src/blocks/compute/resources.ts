// Arithmetic on the resources that tasks need and workers offer.
import { byteCount, type ByteSize, formatBytes } from '../../core/contracts/byte-size.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'

export const resourceNames = ['cpu', 'memory', 'disk', 'network'] as const

export type ResourceName = (typeof resourceNames)[number]

/** Integer amounts: CPU in thousandths of a core, memory and disk in bytes, and network in bytes per second. */
export type Resources = Readonly<Record<ResourceName, number>>

/** The resources that a task needs or a worker offers. */
export interface ResourceOptions {
  /** The number of CPU cores, such as 0.5. */
  readonly cpu?: number
  /** Memory, in bytes or as a string such as `'512MiB'`. */
  readonly memory?: ByteSize
  /** Disk space, in bytes or as a string such as `'10GiB'`. */
  readonly disk?: ByteSize
  /** Network bandwidth, in bytes per second. */
  readonly network?: ByteSize
}

export const milliPerCore = 1_000

export const noResources: Resources = { cpu: 0, memory: 0, disk: 0, network: 0 }

/** `a + times * b`. */
export function plus(a: Resources, b: Resources, times = 1): Resources {
  return {
    cpu: a.cpu + times * b.cpu,
    memory: a.memory + times * b.memory,
    disk: a.disk + times * b.disk,
    network: a.network + times * b.network,
  }
}

export function total(amounts: readonly Resources[], start = noResources): Resources {
  return amounts.reduce((sum, amount) => plus(sum, amount), start)
}

/** The first resource for which `needs` exceeds `free`, or `undefined` if everything fits. */
export function shortOf(needs: Resources, free: Resources): ResourceName | undefined {
  if (needs.cpu > free.cpu) return 'cpu'
  if (needs.memory > free.memory) return 'memory'
  if (needs.disk > Math.max(0, free.disk)) return 'disk'
  return needs.network > Math.max(0, free.network) ? 'network' : undefined
}

/** The largest share of any one resource (Ghodsi et al., "Dominant Resource Fairness", NSDI 2011). */
export function dominantShare(used: Resources, capacity: Resources): number {
  let largest = 0
  for (const name of resourceNames)
    if (capacity[name] > 0) largest = Math.max(largest, used[name] / capacity[name])
  return largest
}

/** Converts a user's options to amounts, or throws `invalid-argument`. */
export function resourcesFrom(given: ResourceOptions, defaults: Resources): Resources {
  const { cpu } = given
  if (cpu !== undefined && !(typeof cpu === 'number' && cpu >= 0.001 && cpu <= 100_000))
    throw invalidArgument('cpu', cpu, 'a number of cores from 0.001 to 100000')
  const bytes = (name: Exclude<ResourceName, 'cpu'>): number =>
    given[name] === undefined ? defaults[name] : byteCount(name, given[name])
  const memory = bytes('memory')
  // Such a small number was probably meant as MiB.
  if (memory < 1024 ** 2) throw invalidArgument('memory', given.memory, "at least 1 MiB, such as '256MiB'")
  return {
    cpu: cpu === undefined ? defaults.cpu : Math.round(cpu * milliPerCore),
    memory,
    disk: bytes('disk'),
    network: bytes('network'),
  }
}

export function formatResource(name: ResourceName, amount: number): string {
  if (name === 'cpu') return `${amount / milliPerCore} ${amount === milliPerCore ? 'core' : 'cores'}`
  return `${formatBytes(amount)}${name === 'network' ? '/s' : ''}`
}
