import { asAlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { CalledNode } from '../operating/operator-links.ts'
import { checkGroup } from './check-group.ts'
import { faultyReplicas, isSound, type ReplicaComparison } from './compare-replicas.ts'
import type { CheckedGroup } from './replica-calls.ts'

/** The result of the last consistency check of a group's replicas. */
export interface ReplicaCheckStatus {
  readonly group: number
  /** The group's name. The default store is named `default`. */
  readonly name: string
  /** When the check ran, in Unix milliseconds. */
  readonly atMs: number
  readonly isSound: boolean
  /** The nodes whose replicas differ or are damaged. */
  readonly faulty: readonly number[]
  /** Why the replicas could not be compared. If set, ignore `isSound` and `faulty`. */
  readonly problem?: string
}

export interface ReplicaCheckerOptions {
  readonly world: World
  /** The interval between comparisons of a group's replicas, on the node that leads it. */
  readonly everyMs: number
  groups(): readonly CheckedGroup[]
  /** The nodes that have a replica of the group. */
  replicas(group: number): readonly NodeId[]
  /** Returns a client for a node's admin operations. The node may be this one. */
  callsOf(node: NodeId): CalledNode
}

/** The delay from the node's start to its first comparison, which covers groups that it does not lead too. */
const firstMs = 10_000

/**
 * Compares replicas in the background: periodically for the groups that this node leads, and once after startup for
 * all its groups. A replica that is faulty while a majority is sound would give wrong answers, so its node is
 * stopped.
 */
export class ReplicaChecker {
  readonly #options: ReplicaCheckerOptions
  readonly #results = new Map<number, ReplicaCheckStatus>()
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: ReplicaCheckerOptions) {
    this.#options = options
    this.#arm(firstMs, true)
  }

  /** The last result for each group that this node has compared and still hosts. */
  get results(): readonly ReplicaCheckStatus[] {
    const hosted = this.#hostedGroups()
    return [...this.#results.values()].filter(({ group }) => hosted.has(group))
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #arm(delayMs: number, isFirst = false): void {
    if (!this.#isClosed)
      this.#timer = this.#options.world.timers.after(delayMs, () => void this.#checkAll(isFirst))
  }

  async #checkAll(isFirst: boolean): Promise<void> {
    for (const group of this.#options.groups()) {
      if (this.#isClosed) return
      if (isFirst || group.host.group.isLeaderReady) await this.#check(group)
    }
    this.#arm(this.#options.everyMs)
  }

  async #check(checked: CheckedGroup): Promise<void> {
    const { world, replicas, callsOf } = this.#options
    const { group, name, host } = checked
    try {
      const comparison = await checkGroup({
        world,
        group,
        name,
        leader: callsOf(host.group.leader),
        replicas: replicas(group).map((node) => ({ node, call: callsOf(node) })),
        stopsFaulty: true,
      })
      this.#finished(comparison)
    } catch (error) {
      const problem = asAlthingError(error).message
      this.#recordResult({ group, name, isSound: true, faulty: [], problem })
      world.logger.log(
        'info',
        'could not compare the replicas of a group; trying again at the next consistency check',
        { group, problem },
      )
    }
  }

  #finished(comparison: ReplicaComparison): void {
    const { group, name, index, replicas } = comparison
    const faulty = faultyReplicas(comparison).map(({ node }) => node)
    this.#recordResult({ group, name, isSound: isSound(comparison), faulty })
    if (isSound(comparison)) return
    const hashes = replicas.map(({ node, verdict, hash }) => `${node}: ${verdict} ${hash?.hash ?? ''}`)
    this.#options.world.logger.log('error', 'the replicas of a group differ: run `althing check replicas`', {
      group,
      index,
      faulty,
      hashes,
    })
  }

  #recordResult(result: Omit<ReplicaCheckStatus, 'atMs'>): void {
    const atMs = Math.round(this.#options.world.clock.wallMs())
    this.#results.set(result.group, { ...result, atMs })
    const hosted = this.#hostedGroups()
    for (const group of this.#results.keys()) if (!hosted.has(group)) this.#results.delete(group)
  }

  #hostedGroups(): ReadonlySet<number> {
    return new Set(this.#options.groups().map(({ group }) => group))
  }
}
