import { assert } from '../../core/base/assert.ts'
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { Random } from '../../core/contracts/world.ts'
import { Raft } from '../raft/raft.ts'
import type { Entry, HardState, Message, RaftEffect, RaftEvent, SnapshotMeta } from '../raft/types.ts'
import type { ElectionEffect, ElectionEvent, ElectionMachine, ElectionState, NodeId } from './types.ts'

export interface RaftElectionOptions {
  readonly id: NodeId
  readonly members: readonly NodeId[]
  readonly heartbeatMs: number
  readonly electionTimeoutMs: number
  readonly eligible: boolean
  /** The state from this machine's last `persist` effect, after a restart. */
  readonly state?: Uint8Array
}

/** The saved state: the vote, and a log with one empty entry for each leader's term. */
interface Durable {
  hardState: HardState
  snapshot?: { readonly index: number; readonly term: number }
  entries: readonly { readonly index: number; readonly term: number }[]
}

const maxEntriesKept = 64
const entriesKept = 16

/**
 * Uses Raft for leader election alone. It runs the real `Raft` machine without commands, and does the work of its
 * storage: it saves the short log as one JSON value, and compacts it.
 */
export class RaftElection implements ElectionMachine<Message> {
  readonly #raft: Raft
  readonly #options: RaftElectionOptions
  readonly #durable: Durable
  /** The event to pass to Raft once the write with that sequence number is durable. */
  readonly #afterPersist = new Map<number, RaftEvent>()
  #sequence = 0
  #effects: ElectionEffect<Message>[] = []
  #state: ElectionState = { role: 'follower', term: 0, leader: 0 }

  /** Throws `corrupt` if the saved state is malformed. */
  constructor(options: RaftElectionOptions, random: Random, nowMs: number) {
    const { id, members, heartbeatMs, electionTimeoutMs, eligible, state } = options
    this.#options = options
    this.#durable =
      state === undefined ? { hardState: { term: 0, vote: 0 }, entries: [] } : decodeDurable(state)
    const configuration = { voters: members }
    const { hardState, snapshot, entries } = this.#durable
    const restored = {
      hardState,
      entries: entries.map(emptyEntry),
      initialConfiguration: configuration,
      snapshot: snapshot === undefined ? undefined : { ...snapshot, configuration },
    }
    this.#raft = new Raft({ id, heartbeatMs, electionTimeoutMs }, restored, random, nowMs)
    if (!eligible) this.#step({ type: 'setEligible', eligible }, nowMs)
  }

  get state(): ElectionState {
    return this.#state
  }

  get nextDeadlineMs(): number {
    return this.#raft.nextDeadlineMs
  }

  step(event: ElectionEvent<Message>, nowMs: number): ElectionEffect<Message>[] {
    if (event.type === 'persisted') {
      const awaited = this.#afterPersist.get(event.sequence)
      this.#afterPersist.delete(event.sequence)
      if (awaited !== undefined) this.#step(awaited, nowMs)
    } else if (event.type !== 'suspect') this.#step(event, nowMs)
    else if (this.#state.leader !== 0 && this.#state.leader !== this.#options.id)
      this.#step({ type: 'peerUnreachable', peer: this.#state.leader, isGone: true }, nowMs)
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  #step(event: RaftEvent, nowMs: number): void {
    for (const effect of this.#raft.step(event, nowMs)) this.#perform(effect, nowMs)
  }

  #perform(effect: RaftEffect, nowMs: number): void {
    switch (effect.type) {
      case 'persist':
        this.#updateDurable(effect)
        return this.#persist({ type: 'persisted', sequence: effect.sequence })
      case 'send':
        this.#effects.push({ type: 'send', message: effect.message })
        return
      case 'apply': {
        const last = effect.entries.at(-1)
        assert(last !== undefined, 'entries are applied')
        this.#step({ type: 'applied', index: last.index }, nowMs)
        return this.#compactLog(last.index)
      }
      case 'stateChanged': {
        const { term, leader } = effect
        const role = effect.role === 'pre-candidate' ? 'candidate' : effect.role
        this.#state = { role, term, leader }
        this.#effects.push({ type: 'stateChanged', role, term, leader })
        return
      }
      case 'sendSnapshot':
        return this.#sendSnapshot(effect.to)
      case 'acceptSnapshot': {
        // The snapshot has no data, so there is nothing to fetch.
        const { from, transferId, snapshot } = effect.message
        return this.#step({ type: 'snapshotInstalled', from, transferId, snapshot }, nowMs)
      }
      case 'snapshotProgress': {
        const { from, index, installed } = effect.message
        if (installed) this.#step({ type: 'snapshotSent', to: from, index, ok: true }, nowMs)
        return
      }
      default:
        // The other effects concern proposals, reads and membership changes, which an election never makes.
        return
    }
  }

  #updateDurable({ hardState, entries, snapshot }: Extract<RaftEffect, { type: 'persist' }>): void {
    if (hardState !== undefined) this.#durable.hardState = hardState
    if (snapshot !== undefined) {
      this.#durable.snapshot = { index: snapshot.index, term: snapshot.term }
      this.#durable.entries = []
    }
    const [first] = entries
    if (first === undefined) return
    const kept = this.#durable.entries.filter(({ index }) => index < first.index)
    this.#durable.entries = [...kept, ...entries.map(({ index, term }) => ({ index, term }))]
  }

  #persist(then: RaftEvent): void {
    this.#sequence += 1
    this.#afterPersist.set(this.#sequence, then)
    const state = bytesFromText(JSON.stringify(this.#durable))
    this.#effects.push({ type: 'persist', sequence: this.#sequence, state })
  }

  #compactLog(index: number): void {
    if (this.#durable.entries.length <= maxEntriesKept) return
    const term = this.#raft.term(index)
    if (term === undefined) return
    this.#durable.snapshot = { index, term }
    this.#durable.entries = this.#durable.entries.filter((entry) => entry.index > index - entriesKept)
    const snapshot = { index, term, configuration: this.#raft.configurationAt(index) }
    this.#persist({ type: 'compacted', snapshot, keepEntries: entriesKept })
  }

  #sendSnapshot(to: NodeId): void {
    const { snapshot } = this.#durable
    if (snapshot === undefined) return
    const meta: SnapshotMeta = { ...snapshot, configuration: this.#raft.configurationAt(snapshot.index) }
    const message = this.#raft.snapshotMessage(to, this.#sequence, meta, 0, new Uint8Array(), true)
    if (message !== undefined) this.#effects.push({ type: 'send', message })
  }
}

function emptyEntry({ index, term }: { readonly index: number; readonly term: number }): Entry {
  return { index, term, kind: 'empty', data: new Uint8Array() }
}

function decodeDurable(state: Uint8Array): Durable {
  try {
    const durable = JSON.parse(textFromBytes(state)) as Durable
    const { term, vote } = durable.hardState
    if (!Number.isSafeInteger(term) || !Number.isSafeInteger(vote) || !Array.isArray(durable.entries))
      throw new TypeError('the saved election state lacks required fields')
    return durable
  } catch (cause) {
    throw new AlthingError('corrupt', 'the saved election state is not valid Raft state', { cause })
  }
}
