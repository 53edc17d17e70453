/**
 * The lab's input (a scenario) and output (a run), as plain JSON. Nodes are numbered from 1, and times are simulated.
 */

export const labProtocols = [
  'raft',
  'paxos',
  'pbft',
  'zab',
  'swim',
  'chord',
  'bully',
  'ring',
  '2pc',
  '3pc',
  'chain',
  'quorum',
] as const
export type LabProtocol = (typeof labProtocols)[number]

/**
 * A role is resolved among the running nodes when its action is due. `leader` is the leader, primary, coordinator,
 * head or owner of the key, or else the first node. `follower` is the first of the others, and `last` the last (a
 * chain's tail).
 */
export const targetRoles = ['leader', 'follower', 'last'] as const
export type Target = number | (typeof targetRoles)[number]

export type Action = { readonly atMs: number } & (
  | { readonly type: 'kill' | 'lie'; readonly node: Target }
  /** Without `node`, it restarts all nodes that are down. */
  | { readonly type: 'revive'; readonly node?: Target }
  /** Both directions of the link to `peer`, or of all the node's links. */
  | { readonly type: 'cut'; readonly node: Target; readonly peer?: Target }
  /** Cuts all links between these nodes and the others. */
  | { readonly type: 'split'; readonly nodes: readonly Target[] }
  /** Ends cuts and slowness: of one link, of one node's links, or of all links. */
  | { readonly type: 'heal'; readonly node?: Target; readonly peer?: Target }
  /** Messages on the link to `peer`, or on all the node's links, take `delayMs` longer. */
  | { readonly type: 'slow'; readonly node: Target; readonly peer?: Target; readonly delayMs: number }
  /** A client sets the one register through this node. In 2PC and 3PC it begins a transaction. */
  | { readonly type: 'write'; readonly node: Target; readonly value: number; readonly copies?: number }
  /** `copies` applies only to the protocol `quorum`: it is R for a read, and W for a write. Default: a majority. */
  | { readonly type: 'read'; readonly node: Target; readonly copies?: number }
)

export interface Scenario {
  readonly protocol: LabProtocol
  readonly nodes: number
  readonly seed: number
  readonly durationMs: number
  /** They need not be sorted. Actions with the same time happen in the order of the list. */
  readonly actions: readonly Action[]
}

/** All numbers in a scenario are integers. */
export const labLimits = {
  nodesMin: 3,
  maxNodes: 9,
  maxSeed: 0xffff_ffff,
  durationMsMin: 100,
  durationMsMax: 30_000,
  maxActions: 64,
  delayMsMax: 5_000,
  maxValue: 999,
} as const

export interface ProtocolTraits {
  readonly nodesMin: number
  /** If false, `lie`, or `write` and `read`, are skipped. So any two protocols can run the same actions. */
  readonly hasLiars: boolean
  readonly hasClients: boolean
}

export function traitsOf(protocol: LabProtocol): ProtocolTraits {
  return {
    nodesMin: protocol === 'pbft' ? 4 : labLimits.nodesMin,
    hasLiars: protocol === 'pbft',
    hasClients: protocol !== 'swim' && protocol !== 'bully' && protocol !== 'ring',
  }
}

/** Names are the protocol's own words, such as `term`. */
export type Fields = Readonly<Record<string, string | number | boolean>>

export interface LabMessage {
  /** Here and in `to`, 0 is the master that keeps a chain's configuration. It is not a node, and never fails. */
  readonly from: number
  readonly to: number
  readonly sentMs: number
  /** When it arrived, or would have. That may be after the end of the run. */
  readonly dueMs: number
  /** `cut`: the link was cut. `down`: the receiver was. `under-way`: the run ended first. */
  readonly fate: 'arrived' | 'cut' | 'down' | 'under-way'
  /** The message's name in the protocol's paper. */
  readonly kind: string
  readonly details: Fields
  /** True if it is sent even when nothing happens. */
  readonly isHeartbeat: boolean
}

export interface LogEntry {
  /** Such as `x=3`. Empty for an entry that the protocol wrote for itself. */
  readonly text: string
  /** The term, ballot, view, epoch or transaction. */
  readonly term: number
  readonly isCommitted: boolean
}

/** What a protocol shows of a node. */
export interface NodeView {
  /** In the words of the protocol. */
  readonly role: string
  /** Chooses the colour. `unsettled`: the node is a candidate, or in doubt. */
  readonly rank: 'leads' | 'unsettled' | 'follows'
  readonly fields: Fields
  readonly log: readonly LogEntry[]
}

/** A node's state from `atMs` until its next one. A node that is down shows its last view. */
export interface NodeState extends NodeView {
  readonly atMs: number
  /** `cut`: it runs, and all its links are cut. */
  readonly status: 'up' | 'down' | 'cut'
  readonly isLying: boolean
  readonly cutFrom: readonly number[]
  readonly slowTo: readonly number[]
}

export interface ClientOperation {
  /** Its index in `scenario.actions`. */
  readonly action: number
  readonly type: 'write' | 'read'
  readonly node: number
  /** What was written or read. `null`: the register was empty, or the read has no answer. */
  readonly value: number | null
  readonly startMs: number
  /** Absent while the client still waits. */
  readonly endMs?: number
  /** `failed`: it had no effect. `unknown`: it may have one. */
  readonly outcome: 'ok' | 'failed' | 'unknown'
}

/** What became of an action. */
export interface ActionResult {
  /** Its `node` and `peer`, or its `nodes`, as numbers. */
  readonly nodes: readonly number[]
  readonly skipped?: 'no-such-node' | 'not-in-protocol' | 'run-ended'
}

/** The reasons of each kind of verdict, with their parameters. Lists of nodes are texts such as `1, 3`. */
export interface VerdictReasons {
  readonly ok: {
    /** The checks hold, and the group still works at the end. */
    readonly safe: Record<string, never>
    /** The invariants hold, but too many operations overlap to check their order. */
    readonly unchecked: Record<string, never>
  }
  /** Nothing is violated, but at the end the group cannot make progress, or has not done so yet. */
  readonly stalled: {
    readonly 'no-quorum': { readonly reachable: number; readonly needed: number }
    readonly 'no-leader': Record<string, never>
    /** Participants hold their locks and cannot learn the decision. */
    readonly blocked: { readonly nodes: string }
    /** These nodes have a wrong view of the group. */
    readonly 'not-converged': { readonly nodes: string }
  }
  readonly violation: {
    /** Honest nodes applied different entries at one place of the log. */
    readonly disagreement: Record<string, never>
    /** No order of the operations explains what this read returned. Quorum and Chord do not promise that one does. */
    readonly 'not-linearizable': { readonly node: number; readonly value: number | null }
    /** Bully and ring rule this out only while all messages arrive in time. */
    readonly 'several-leaders': { readonly nodes: string }
    /** One transaction was committed and aborted. */
    readonly 'split-decision': { readonly committed: string; readonly aborted: string }
    /** Another invariant of the protocol, or an assertion in its code. */
    readonly invariant: { readonly name: string }
  }
}

type Reasons<Kind extends keyof VerdictReasons> = {
  [Code in keyof VerdictReasons[Kind]]: {
    readonly kind: Kind
    readonly code: Code
    readonly parameters: VerdictReasons[Kind][Code]
  }
}[keyof VerdictReasons[Kind]]

export type Stall = Reasons<'stalled'>
export type Finding = Reasons<'ok'> | Stall | Reasons<'violation'>

export type LabVerdict = Finding & {
  /** When a violation showed; otherwise the end of the run. */
  readonly atMs: number
  /** The message of the invariant that has ended the run, in English. */
  readonly detail?: string
}

export interface LabRun {
  readonly scenario: Scenario
  /** A broken invariant of a log ends a run before its duration. */
  readonly endMs: number
  /** Sorted by `sentMs`. */
  readonly messages: readonly LabMessage[]
  /** `states[node - 1]` is sorted by `atMs`, and begins at 0. */
  readonly states: readonly (readonly NodeState[])[]
  /** Sorted by `startMs`. */
  readonly operations: readonly ClientOperation[]
  /** One for each of `scenario.actions`. */
  readonly actions: readonly ActionResult[]
  readonly verdict: LabVerdict
}

export function stateAt({ states }: LabRun, node: number, atMs: number): NodeState | undefined {
  return states[node - 1]?.findLast((state) => state.atMs <= atMs)
}
