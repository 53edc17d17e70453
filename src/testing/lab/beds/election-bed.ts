import type { ElectionState } from '../../../protocols/election/types.ts'
import { type ElectionAlgorithm, ElectionCluster } from '../../machines/election-cluster.ts'
import type { VirtualTime } from '../../world/virtual-time.ts'
import { type Bed, type Bench, noLeader, notConverged } from '../bed.ts'
import { maxDelayMs, detailsOf } from '../lab-network.ts'
import type { NodeView, Stall } from '../lab-run.ts'

const ranks = { leader: 'leads', candidate: 'unsettled', follower: 'follows' } as const

/** The bully and ring elections in the lab. */
export class ElectionBed implements Bed {
  readonly time: VirtualTime
  readonly #bench: Bench
  readonly #cluster: ElectionCluster

  constructor(bench: Bench, algorithm: ElectionAlgorithm) {
    const { random, ids: members, network } = bench
    this.#bench = bench
    this.#cluster = new ElectionCluster({
      algorithm,
      random,
      members,
      delayMsMax: maxDelayMs + 5,
      heartbeatMs: 300,
    })
    this.time = this.#cluster.network
    // The diagram marks heartbeats: each `alive`, and the `passed` that acknowledges it, matched by its sequence.
    const heartbeats = new Set<string>()
    this.#cluster.network.carrier = ({ from, to, message }, kind, deliver) => {
      const sequence = 'sequence' in message ? message.sequence : 0
      if (kind === 'alive') heartbeats.add(`${from} ${sequence}`)
      const isHeartbeat = kind === 'alive' || (kind === 'passed' && heartbeats.delete(`${to} ${sequence}`))
      const details = detailsOf(message.type === 'pass' ? message.token : message)
      network.send(from, to, { kind, details, isHeartbeat }, deliver)
    }
  }

  begin(): void {
    for (const id of this.#bench.ids) this.revive(id)
  }

  kill(id: number): void {
    this.#cluster.crash(id)
  }

  revive(id: number): void {
    this.#cluster.start(id)
  }

  view(id: number): NodeView {
    const { role, term, leader } = this.#stateOf(id)
    return { role, rank: ranks[role], fields: { term, leader }, log: [] }
  }

  /** Runs after each event. It reports two leaders as a violation, and returns the nodes to redraw. */
  settle(): Iterable<number> {
    const { leaders } = this.#cluster
    if (leaders.size > 1) {
      const nodes = [...leaders.keys()].sort().join(', ')
      this.#bench.violated({ kind: 'violation', code: 'several-leaders', parameters: { nodes } })
    }
    return this.#bench.ids
  }

  stall(): Stall | undefined {
    const { leaders, up } = this.#cluster
    return leaders.size === 0
      ? noLeader
      : notConverged(up.filter((id) => !leaders.has(this.#stateOf(id).leader)))
  }

  #stateOf(id: number): ElectionState {
    return this.#cluster.node(id)?.state as ElectionState
  }
}
