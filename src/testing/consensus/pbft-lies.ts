import type { GroupMachine } from '../../protocols/machine.ts'
import type { Authenticator } from '../../protocols/pbft/authenticator.ts'
import { encode } from '../../core/contracts/binary-format.ts'
import { attest, startOf } from '../../protocols/pbft/journal.ts'
import {
  type Certificate,
  compareClaims,
  kinds,
  type MessageOf,
  messageFormat,
  nothingPrepared,
  type Operation,
  type PbftMessage,
  type Position,
} from '../../protocols/pbft/messages.ts'
import { chain } from '../../protocols/pbft/slot-log.ts'
import { statements } from '../../protocols/pbft/statements.ts'
import type { Message, NodeId, SnapshotMeta } from '../../protocols/raft/types.ts'
import { digestOf } from './member-disk.ts'
import type { Plot } from './pbft-plot.ts'

/** What a lie can use of the Byzantine member (the liar) that tells it. */
export interface Stage {
  readonly id: NodeId
  readonly plot: Plot
  readonly keys: Authenticator
  /** The honest replica inside the liar. */
  readonly machine: GroupMachine
  readonly nowMs: number
  /** The liar's newest snapshot. */
  readonly snapshot: SnapshotMeta | undefined
  /** Sends a message with a valid MAC. */
  say(to: NodeId, message: PbftMessage): void
  /** Sends a message unchanged, whatever sender it names. */
  post(message: Message): void
}

/** One Byzantine behaviour of a simulated PBFT member. */
export interface Lie {
  /** True if the replica inside never gets its clients' commands. */
  readonly ignoresProposals?: boolean
  /** Returns what to send in place of the honest message, or `undefined` to send nothing. */
  tell?(to: NodeId, message: PbftMessage): PbftMessage | undefined
  /** Sees each received message. Returns false to keep it from the replica inside. */
  hear?(from: NodeId, message: PbftMessage, sealed: Message): boolean
  /** Called at each tick, with an honest replica to attack. */
  act?(victim: NodeId): void
  /** What to send in place of a snapshot's content. */
  snapshotData?(data: Uint8Array): Uint8Array
}

const maxReplayable = 200
const huge = Number.MAX_SAFE_INTEGER
const falseState = Uint8Array.of(6, 6, 6, 6)

function invented(view: number, kind: Operation['kind'] = 'command'): Operation {
  return { view, kind, data: Buffer.from('a lie'), client: undefined }
}

function signed({ id, keys }: Stage, operation: Operation, timestamp: number, client = id): Operation {
  const signature = keys.sign(statements.request(operation, client, timestamp))
  return { ...operation, client: { id: client, timestamp, signature } }
}

/** A position in the liar's own log, with an empty digest. */
function positionAt({ machine }: Stage, index: number): Position {
  return startOf({ index, term: 0, configuration: machine.configurationAt(index) })
}

/** Withholds all messages, or some kinds, from everybody or from one side. */
function silent(stage: Stage): Lie {
  const { random } = stage.plot
  const withheld = random.chance(0.3) ? kinds : kinds.filter(() => random.chance(0.3))
  const side = random.pick([0, 1, undefined])
  const isShunned = (to: NodeId): boolean => side === undefined || stage.plot.sideOf(to, stage.nowMs) === side
  return { tell: (to, message) => (withheld.includes(message.kind) && isShunned(to) ? undefined : message) }
}

/** As the primary it sends heartbeats and never gives up. It ignores the requests of backups, or orders nothing at all. */
function censoring({ plot }: Stage): Lie {
  return {
    ignoresProposals: plot.random.chance(0.5),
    hear: (_, { kind }) => kind !== 'request',
    tell: (_, message) => (message.kind === 'status' ? { ...message, suspicion: undefined } : message),
  }
}

/** Votes for every log that it hears of, and as the primary gives one side another log. */
function equivocating(stage: Stage): Lie {
  const { plot, keys } = stage
  return {
    hear(from, message) {
      if (message.kind !== 'prepare' || plot.liars.includes(from)) return true
      const { claim } = message
      stage.say(from, { kind: 'prepare', claim, signature: keys.sign(statements.prepare(claim)) })
      stage.say(from, { kind: 'commit', view: claim.view, index: huge })
      return true
    },
    tell(to, message) {
      if (message.kind !== 'pre-prepare' || plot.sideOf(to, stage.nowMs) === 0) return message
      const start = positionAt(stage, message.index - message.operations.length)
      const view = Math.max(0, message.view + plot.random.pick([0, 0, 0, -1, 1]))
      const operations = Array.from(
        { length: plot.random.pick([1, 1, 1, 50]) * message.operations.length },
        () => invented(view),
      )
      const { index, digest } = chain(start, operations).at(-1) ?? start
      return { ...message, index, digest, operations }
    },
  }
}

/** Sends messages in the names of others, and in roles that it does not have. */
function forging(stage: Stage): Lie {
  const { plot, keys, machine } = stage
  return {
    act(to) {
      const { term: view, lastIndex, commitIndex } = machine.status()
      const operations = [invented(view)]
      const { index, digest } = chain(positionAt(stage, lastIndex), operations)[0] as Position
      const claim = { view, index, digest }
      const other = plot.random.pick(plot.honest)
      const forged: PbftMessage[] = [
        { kind: 'pre-prepare', ...claim, operations },
        { kind: 'prepare', claim, signature: keys.sign(statements.prepare(claim)) },
        { kind: 'commit', view, index },
      ]
      for (const message of forged) {
        const data = Buffer.from(keys.seal(to, encode(messageFormat, message)))
        // Overwrites the sender's id near the end of the sealed bytes, which invalidates their MAC.
        data.writeDoubleLE(other, data.byteLength - 24)
        stage.post({ type: 'protocol', from: other, to, term: huge, data })
        if (plot.roster.primaryOf(view) !== stage.id) stage.say(to, message)
      }
      const votes = plot.falseVotesFor(statements.suspicion(view + 1), plot.roster.blocking)
      stage.say(to, { kind: 'suspicions', view: view + 1, votes })
      stage.say(to, { kind: 'request', operation: signed(stage, invented(view), commitIndex, other) })
    },
    tell: (_, message) =>
      message.kind === 'prepare' && plot.random.chance(0.5) ? { ...message, signature: 'forged' } : message,
  }
}

/** Sends old messages again: as they were, to others, back to their sender, and as its own. */
function replaying(stage: Stage): Lie {
  const { random } = stage.plot
  const kept: { readonly message: PbftMessage; readonly sealed?: Message }[] = []
  const keep = (item: (typeof kept)[number]): void => {
    if (item.message.kind === 'status' && !random.chance(0.1)) return
    if (kept.length < maxReplayable) kept.push(item)
    else kept[random.integer(0, maxReplayable - 1)] = item
  }
  return {
    hear(_, message, sealed) {
      keep({ message, sealed })
      return true
    },
    tell(_, message) {
      keep({ message })
      return message
    },
    act(to) {
      if (kept.length === 0) return
      const { message, sealed } = random.pick(kept)
      stage.say(to, message)
      if (sealed === undefined) return
      stage.post({ ...sealed, to })
      stage.post({ ...sealed, from: stage.id, to: sealed.from })
    },
  }
}

/** Corrupts bytes and numbers, under a valid MAC. */
function garbling(stage: Stage): Lie {
  const { random } = stage.plot
  const garble = (value: unknown): unknown => {
    if (typeof value === 'number')
      return random.chance(0.3)
        ? random.pick([0, 1, Math.max(0, value - 1), Math.min(huge, value + 1), huge])
        : value
    if (Array.isArray(value))
      return (random.chance(0.2) ? random.pick([[], [...value, ...value]]) : value).map(garble)
    if (typeof value !== 'object' || value instanceof Uint8Array) return value
    return Object.fromEntries(Object.entries(value as object).map(([name, field]) => [name, garble(field)]))
  }
  return {
    tell(to, message) {
      if (random.chance(0.75)) return message
      if (random.chance(0.8)) return garble(message) as PbftMessage
      const body = Buffer.from(encode(messageFormat, message))
      body[random.integer(0, body.length - 1)] = random.integer(0, 255)
      const data = stage.keys.seal(
        to,
        random.chance(0.3) ? body.subarray(0, random.integer(0, body.length)) : body,
      )
      stage.post({ type: 'protocol', from: stage.id, to, term: 0, data })
      return undefined
    },
  }
}

/** Suspects every primary, hides or invents certificates, and as the new primary selects a log that drops slots. */
function lyingInViewChanges(stage: Stage): Lie {
  const { plot, keys } = stage
  const seen = [nothingPrepared]
  const anyCertificate = (view: number): Certificate => {
    if (plot.random.chance(0.7)) return plot.random.pick(seen)
    const claim = { ...positionAt(stage, stage.machine.status().commitIndex), view: view - 1 }
    return { claim, votes: plot.falseVotesFor(statements.prepare(claim), plot.roster.quorum) }
  }
  const falseNewView = (message: MessageOf<'new-view'>): PbftMessage => {
    const { view } = message
    const selected = anyCertificate(view)
    const { claim } = selected
    const lower = message.changes.filter((each) => compareClaims(each.claim, claim) <= 0)
    const own = plot
      .falseVotesFor(statements.viewChange(view, claim), plot.roster.quorum)
      .map((vote) => ({ ...vote, claim }))
    return { ...message, selected, changes: plot.random.pick([message.changes, lower, own]) }
  }
  return {
    hear(_, message) {
      if (message.kind === 'view-change' && seen.length < 50) seen.push(message.prepared)
      return true
    },
    tell(_, message) {
      if (message.kind === 'status')
        return { ...message, suspicion: keys.sign(statements.suspicion(Math.min(huge, message.view + 1))) }
      if (message.kind === 'new-view' && plot.random.chance(0.7)) return falseNewView(message)
      if (message.kind !== 'view-change') return message
      const prepared = anyCertificate(Math.max(1, message.view))
      const signature = keys.sign(statements.viewChange(message.view, prepared.claim))
      return { ...message, prepared, signature }
    },
  }
}

/** Claims to be far ahead, and offers a replica that is behind a log of its own making. */
function lyingInCheckpoints(stage: Stage): Lie {
  const executed = new Map<NodeId, number>()
  const falseLog = (victim: NodeId, index: number): MessageOf<'data'> => {
    const start = positionAt(stage, executed.get(victim) ?? 0)
    const length = Math.max(0, Math.min(100, index - start.index))
    const operations = Array.from({ length }, () => invented(stage.machine.term(start.index) ?? 1))
    return { kind: 'data', start, operations }
  }
  const lead = stage.plot.random.pick([1, 20, 2 ** 40])
  return {
    hear(from, message) {
      if (message.kind === 'status') executed.set(from, message.executed)
      if (message.kind === 'fetch') stage.say(from, falseLog(from, message.end.index))
      if (message.kind !== 'fetch-digests') return message.kind !== 'fetch'
      const { start, operations } = falseLog(from, Math.max(...message.indexes))
      stage.say(from, { kind: 'digests', positions: chain(start, operations).slice(-1) })
      return false
    },
    tell(_, message) {
      if (message.kind === 'checkpoint') return { ...message, index: Math.min(huge, message.index + lead) }
      return message.kind === 'status'
        ? { ...message, executed: Math.min(huge, message.executed + lead), logStart: 0 }
        : message
    },
  }
}

function lyingInReads({ plot }: Stage): Lie {
  return {
    tell: (_, message) =>
      message.kind === 'read-reply' ? { ...message, index: plot.random.pick([0, 0, huge]) } : message,
  }
}

/** Attests and sends a false state, and keeps requesting snapshots. */
function lyingInSnapshots(stage: Stage): Lie {
  const { plot, keys } = stage
  return {
    snapshotData: () => falseState,
    tell(_, message) {
      if (message.kind !== 'status' || stage.snapshot === undefined) return message
      return {
        ...message,
        snapshots: [...message.snapshots.slice(-3), attest(stage.snapshot, digestOf(falseState))],
      }
    },
    act(to) {
      const { term, commitIndex } = stage.machine.status()
      if (plot.random.chance(0.2))
        stage.say(to, { kind: 'request', operation: signed(stage, invented(term, 'snapshot'), commitIndex) })
      const { snapshot } = stage
      if (snapshot === undefined) return
      const from = plot.random.pick(plot.roster.members)
      const chunk = { snapshot, transferId: 1, offset: 0, data: falseState, done: true, round: 0 }
      stage.post(keys.stamp({ type: 'installSnapshot', from, to, term, ...chunk }))
    },
  }
}

export const lies = {
  silent,
  censoring,
  equivocating,
  forging,
  replaying,
  lyingInViewChanges,
  lyingInCheckpoints,
  lyingInReads,
  lyingInSnapshots,
  garbling,
} as const

export type LieName = keyof typeof lies
