import { Bully, type BullyMessage } from '../../protocols/election/bully.ts'
import { RaftElection } from '../../protocols/election/raft-election.ts'
import { RingElection, type RingMessage } from '../../protocols/election/ring.ts'
import type {
  ElectionEffect,
  ElectionEvent,
  ElectionMachine,
  NodeId,
} from '../../protocols/election/types.ts'
import type { Message } from '../../protocols/raft/types.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import { MachineGroup } from './machine-group.ts'

export const electionAlgorithms = ['bully', 'ring'] as const
export type ElectionAlgorithm = (typeof electionAlgorithms)[number]

type AnyMessage = BullyMessage | RingMessage | Message
type Event = ElectionEvent<AnyMessage>
type Effect = ElectionEffect<AnyMessage>

/** A node's claim that it has become, or has ceased to be, the leader. */
export interface LeaderChange {
  readonly timeMs: number
  readonly node: NodeId
  readonly isLeader: boolean
  readonly term: number
}

export interface ElectionClusterOptions {
  readonly algorithm: ElectionAlgorithm | 'raft'
  readonly random: SeededRandom
  readonly members: readonly NodeId[]
  /** The longest delay that the algorithms assume. The network keeps to it unless a fault changes that. */
  readonly delayMsMax: number
  readonly heartbeatMs: number
  /** Shortest time that a message takes. Default 0. */
  readonly delayMsMin?: number
}

/** Simulated nodes that run one election algorithm. Their disks take no time. */
export class ElectionCluster extends MachineGroup<AnyMessage, Event, Effect, ElectionMachine<AnyMessage>> {
  readonly changes: LeaderChange[] = []
  readonly #options: ElectionClusterOptions
  readonly #leaders = new Map<NodeId, number>()
  /** The term that each node has on its disk. */
  readonly #terms = new Map<NodeId, number>()

  constructor(options: ElectionClusterOptions) {
    const { delayMsMax, delayMsMin = 0 } = options
    const isRaft = options.algorithm === 'raft'
    // The slowest message must still beat the timer that waits for it. Raft has no such timer.
    const conditions = {
      delayMsMin,
      delayMsMax: delayMsMax * (isRaft ? 1 : 0.99),
      lossShare: 0,
      doubleShare: 0,
    }
    super(isRaft ? options.random.fork('network') : options.random, conditions)
    this.#options = options
  }

  /** The nodes that believe they lead now, with their terms. */
  get leaders(): ReadonlyMap<NodeId, number> {
    return this.#leaders
  }

  get up(): readonly NodeId[] {
    return this.#options.members.filter((id) => this.machines.has(id))
  }

  /** Starts a node, which remembers only the last term in which it led. */
  start(id: NodeId, { eligible = true, electsAtStart = true } = {}): void {
    const { algorithm, members, delayMsMax, heartbeatMs, random } = this.#options
    if (!members.includes(id) || this.machines.has(id)) return
    const options = {
      id,
      members,
      delayMsMax,
      heartbeatMs,
      eligible,
      electsAtStart,
      term: this.#terms.get(id) ?? 0,
    }
    const { nowMs } = this.network
    const make = {
      bully: () => new Bully(options, nowMs),
      ring: () => new RingElection(options, nowMs),
      raft: () =>
        new RaftElection(
          { id, members, heartbeatMs, electionTimeoutMs: 4 * heartbeatMs, eligible },
          random.fork(`node ${id}`),
          nowMs,
        ),
    }
    this.add(id, make[algorithm]() as ElectionMachine<AnyMessage>)
  }

  override crash(id: NodeId): void {
    super.crash(id)
    this.#setLeader(id, false, 0)
  }

  suspect(id: NodeId): void {
    this.step(id, { type: 'suspect' })
  }

  setEligible(id: NodeId, eligible: boolean): void {
    this.step(id, { type: 'setEligible', eligible })
  }

  /** Whether all running nodes follow the one with the highest id, in one term. Raft may elect any of them. */
  get hasAgreed(): boolean {
    const { up } = this
    const greatest = Math.max(...(this.#options.algorithm === 'raft' ? this.#leaders.keys() : up))
    const term = this.node(greatest)?.state.term
    return up.every((id) => {
      const state = this.node(id)?.state
      return state?.leader === greatest && state.term === term
    })
  }

  protected perform(id: NodeId, effect: Effect): Event | undefined {
    if (effect.type === 'persist') return { type: 'persisted', sequence: effect.sequence }
    if (effect.type === 'stateChanged') this.#setLeader(id, effect.role === 'leader', effect.term)
    else
      this.network.send({ from: id, to: effect.message.to, message: effect.message }, kindOf(effect.message))
    return undefined
  }

  #setLeader(id: NodeId, isLeader: boolean, term: number): void {
    const isUnchanged = isLeader ? this.#leaders.get(id) === term : !this.#leaders.has(id)
    if (isUnchanged) return
    this.changes.push({ timeMs: this.network.nowMs, node: id, isLeader, term })
    if (isLeader) {
      this.#leaders.set(id, term)
      this.#terms.set(id, term)
    } else this.#leaders.delete(id)
  }
}

function kindOf(message: AnyMessage): string {
  return message.type === 'pass' ? message.token.type : message.type
}
