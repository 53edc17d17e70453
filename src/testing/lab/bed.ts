import type { SeededRandom } from '../world/seeded-random.ts'
import type { VirtualTime } from '../world/virtual-time.ts'
import type { LabNetwork } from './lab-network.ts'
import type { ClientOperation, Finding, NodeView, Stall } from './lab-run.ts'

/** What the lab, which runs protocols interactively in the browser, gives to each protocol's fixture. */
export interface Bench {
  readonly ids: readonly number[]
  readonly random: SeededRandom
  readonly network: LabNetwork
  /** Notes a violation, and lets the run go on. Only the first one is kept. */
  violated(finding: Finding): void
}

/** A client's call. */
export interface Call {
  readonly node: number
  /** The value to write, or `undefined` for a read. */
  readonly value: number | undefined
  readonly copies: number | undefined
  /** Only the first answer counts. `read` is the result of a read. */
  end(outcome: ClientOperation['outcome'], read?: number | null): void
}

/** One protocol's fixture ("bed") in the lab. A violated invariant may throw from any method, or event of `time`. */
export interface Bed {
  readonly time: VirtualTime
  /** Starts all nodes. No message is sent before this. */
  begin(): void
  /** Crashes a running node. */
  kill(id: number): void
  /** Restarts a node that is down. */
  revive(id: number): void
  lie?(id: number): void
  /** Starts a client's call at a running node. */
  call?(call: Call): void
  /** Describes a running node, for the diagram. */
  view(id: number): NodeView
  /** Called after each event. Returns the nodes whose view may have changed. */
  settle(): Iterable<number>
  /** The running nodes, the leader first. Default: those that lead, then the others. */
  lineUp?(): readonly number[]
  /** Why the group cannot make progress now, if it cannot. */
  stall(): Stall | undefined
}

export const noLeader: Stall = { kind: 'stalled', code: 'no-leader', parameters: {} }

export function noQuorum(network: LabNetwork, needed: number): Stall | undefined {
  const reachable = Math.max(0, ...network.running.map((id) => network.reachableFrom(id).length))
  if (reachable >= needed) return undefined
  return { kind: 'stalled', code: 'no-quorum', parameters: { reachable, needed } }
}

export function notConverged(ids: readonly number[]): Stall | undefined {
  if (ids.length === 0) return undefined
  return { kind: 'stalled', code: 'not-converged', parameters: { nodes: ids.join(', ') } }
}

export function majorityOf(nodes: number): number {
  return Math.floor(nodes / 2) + 1
}

export function writeText(value: number): string {
  return `x=${value}`
}
