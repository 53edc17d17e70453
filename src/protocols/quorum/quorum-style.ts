import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import { batchBytes, batchedBytes } from '../convergent/copy-state.ts'
import type { Core, Peer } from '../convergent/core.ts'
import { isNews, type Item, newest } from '../convergent/entry.ts'
import { isOneKey } from '../convergent/local-calls.ts'
import type { Body } from '../convergent/messages.ts'
import type { Outcome, Request } from '../convergent/requests.ts'
import type { Probe } from '../convergent/staleness.ts'
import { merged, noStamps, type Stamps, stampOf } from '../convergent/stamps.ts'
import type { Call, Style, StyleParts } from '../convergent/style.ts'
import type { NodeId } from '../raft/types.ts'
import { Gaps } from './gaps.ts'
import { Hints } from './hints.ts'
import { copiesToHear, QuorumRule } from './quorum-rule.ts'

/** One round of requests from a call to the other replicas: to fetch their entries, or to store its writes. */
interface Round {
  readonly id: number
  readonly call: Call
  /** The entries to store. Absent if the round fetches. */
  readonly written: readonly Item[] | undefined
  /** The replicas that were asked in this view. */
  readonly asked: Set<NodeId>
  readonly answered: Set<NodeId>
  /** For replies in several parts, each sender's `known` at its first part. */
  readonly known: Map<NodeId, Stamps>
  readonly asksAll: boolean
  sentMs: number
}

/** A round whose call has been answered before all replicas replied. It is kept for read repair and hints. */
interface LateRound {
  readonly round: Round
  readonly read: readonly Item[]
  readonly probe: Probe | undefined
}

const maxLateRounds = 10_000

/**
 * Leaderless quorum replication (DeCandia et al., *Dynamo*, 2007). Any replica coordinates a call: it merges the
 * entries of R replicas into its own, answers from the result, and has W replicas store a write. Unlike in Dynamo,
 * the coordinator always stores the write too, because its disk must remember the stamps that it has issued.
 */
export class QuorumStyle implements Style {
  readonly role = 'replica'
  readonly #parts: StyleParts
  readonly #core: Core
  readonly #rule: QuorumRule
  readonly #hints: Hints
  readonly #gaps: Gaps
  readonly #rounds = new Map<number, Round>()
  readonly #roundOf = new Map<Call, Round>()
  readonly #lateRounds = new Map<number, LateRound>()
  /** This replica has accepted no write after this stamp. */
  #lastWriteStamp: number

  constructor(parts: StyleParts) {
    const { core, antiEntropy } = parts
    this.#parts = parts
    this.#core = core
    this.#rule = new QuorumRule(core)
    this.#hints = new Hints(core)
    this.#gaps = new Gaps(core, antiEntropy)
    this.#lastWriteStamp = stampOf(core.state.known, core.self)
  }

  get hints(): number {
    return this.#hints.size
  }

  refusal(request: Request): AlthingError | undefined {
    const needed = Math.max(copiesToHear(request), request.op === 'read' ? 0 : request.w)
    if (this.#rule.isMet(request, needed, (id) => this.#core.isHeard(id))) return undefined
    return refusal(
      'unavailable',
      `the call needs ${needed} of ${request.n} replicas, but fewer are reachable`,
    )
  }

  gather(call: Call, needsMore: boolean): void {
    this.#ask(this.#begin(call, undefined, needsMore))
  }

  hasGathered(call: Call): boolean {
    return this.#isMet(call, copiesToHear(call.request))
  }

  spread(call: Call, written: readonly Item[]): void {
    const after = this.#lastWriteStamp
    const last = written.at(-1)
    if (last !== undefined) this.#lastWriteStamp = newest(last[1]).stamp
    this.#ask(this.#begin(call, written, false), after, last === undefined ? 0 : this.#lastWriteStamp)
  }

  hasSpread(call: Call): boolean {
    return this.#isMet(call, call.request.w)
  }

  /** Repairs the replicas that have answered a read. The round is kept for a while, if others may still answer. */
  ended(call: Call, outcome: Outcome | undefined): void {
    const round = this.#close(call)
    if (round === undefined) return
    const { request } = call
    const read = request.op === 'read' ? (outcome?.items ?? []) : []
    for (const id of round.answered) this.#repair(id, read)
    if (round.answered.size === round.asked.size) return
    const isWeak = request.op === 'read' && request.r + request.w <= request.n && isOneKey(request)
    const probe = isWeak && outcome !== undefined ? this.#parts.meter.probe(this.#core, request) : undefined
    const isAwaited = [...round.asked].some((id) => !round.answered.has(id) && this.#core.isHeard(id))
    if (isAwaited && this.#lateRounds.size < maxLateRounds)
      this.#lateRounds.set(round.id, { round, read, probe })
    else this.#storeHints(round)
  }

  receive(peer: Peer, body: Body, known: Stamps): void {
    const core = this.#core
    if (body.type === 'store') {
      for (const item of body.items) core.state.merge(item)
      this.#gaps.took(peer.id, body)
      if (body.id > 0) core.send(peer.id, { type: 'stored', id: body.id })
    } else if (body.type === 'stored') {
      this.#hints.stored(peer.id, body.id)
      this.#answered(peer.id, body.id)
    } else if (body.type === 'fetched') this.#fetched(peer.id, body, known)
  }

  beat(peer: Peer): void {
    const core = this.#core
    const through = stampOf(core.state.known, core.self)
    // Report that this replica has written nothing since, so that the peer's `known` advances.
    if (core.isHolder && peer.known !== undefined && stampOf(peer.known, core.self) < through)
      core.send(peer.id, { type: 'store', id: 0, items: [], after: this.#lastWriteStamp, through })
    this.#hints.handOff(peer.id)
    this.#gaps.check(peer)
  }

  tick(): void {
    const { nowMs, silenceMs } = this.#core
    const resendMs = silenceMs * 0.7
    for (const round of this.#rounds.values()) if (nowMs - round.sentMs >= resendMs) this.#ask(round)
    for (const [id, { round }] of this.#lateRounds) {
      if (nowMs - round.sentMs < silenceMs) continue
      this.#lateRounds.delete(id)
      this.#storeHints(round)
    }
  }

  /** Restarts all rounds, since replies from another view do not count. */
  viewChanged(): void {
    const core = this.#core
    this.#lastWriteStamp = stampOf(core.state.known, core.self)
    this.#hints.viewChanged()
    this.#gaps.viewChanged()
    for (const { call, written, asksAll } of [...this.#rounds.values()])
      this.#ask(this.#begin(call, written, asksAll))
  }

  learned(): void {}

  #begin(call: Call, written: readonly Item[] | undefined, asksAll: boolean): Round {
    this.#close(call)
    const id = this.#core.nextId()
    const round: Round = {
      id,
      call,
      written,
      asksAll,
      asked: new Set(),
      answered: new Set(),
      known: new Map(),
      sentMs: 0,
    }
    this.#rounds.set(id, round)
    this.#roundOf.set(call, round)
    return round
  }

  #close(call: Call): Round | undefined {
    const round = this.#roundOf.get(call)
    this.#roundOf.delete(call)
    if (round !== undefined) this.#rounds.delete(round.id)
    return round
  }

  /** Sends the round's request to the replicas that have not answered. A first `store` names its range of stamps. */
  #ask(round: Round, after = 0, through = 0): void {
    const core = this.#core
    const { id, call, written, asksAll, answered } = round
    const targets = asksAll ? [...core.peers.keys()] : this.#rule.targets(call.request)
    const to = targets.filter((peer) => core.peers.has(peer) && !answered.has(peer))
    for (const peer of to) round.asked.add(peer)
    round.sentMs = core.nowMs
    const { key, end } = call.request
    if (written !== undefined) core.send(to, { type: 'store', id, items: written, after, through })
    // A write needs no fetch if this replica alone is enough to read from.
    else if (call.request.op === 'read' || asksAll || !this.hasGathered(call))
      core.send(to, { type: 'fetch', id, key, end })
  }

  #isMet(call: Call, needed: number): boolean {
    const answered = this.#roundOf.get(call)?.answered
    return this.#rule.isMet(
      call.request,
      needed,
      (id) => id === this.#core.self || answered?.has(id) === true,
    )
  }

  /** Merges one part of a reply to a fetch. Asks for the next part, or counts the replica as having answered. */
  #fetched(from: NodeId, { id, items, next }: Body<'fetched'>, known: Stamps): void {
    const core = this.#core
    const probe = this.#lateRounds.get(id)?.probe
    if (probe !== undefined) this.#parts.meter.check(probe, items)
    for (const item of items) core.state.merge(item)
    const round = this.#rounds.get(id)
    if (round === undefined) return this.#answered(from, id)
    const { call } = round
    const first = round.known.get(from) ?? known
    if (next === null) {
      call.told = merged(call.told, first)
      return this.#answered(from, id)
    }
    round.known.set(from, first)
    round.sentMs = core.nowMs
    call.deadlineMs = core.nowMs + 2 * core.silenceMs
    core.send(from, { type: 'fetch', id, key: next, end: call.request.end })
  }

  #answered(from: NodeId, id: number): void {
    const late = this.#lateRounds.get(id)
    const round = late?.round ?? this.#rounds.get(id)
    if (round === undefined) return
    round.answered.add(from)
    if (late === undefined) return this.#parts.advance(round.call)
    this.#repair(from, late.read)
    if (round.answered.size === round.asked.size) this.#lateRounds.delete(id)
  }

  /** Read repair (section 5): sends a replica that has answered the entries of the read that it may lack. */
  #repair(to: NodeId, read: readonly Item[]): void {
    const known = this.#core.peers.get(to)?.known ?? noStamps
    let bytes = 0
    const items = read.filter((item) => {
      if (bytes >= batchBytes || !isNews(item[1], known)) return false
      bytes += batchedBytes(item)
      return true
    })
    const current = items.filter(([key, entry]) => this.#core.state.get(key) === entry)
    if (current.length > 0)
      this.#core.send(to, { type: 'store', id: 0, items: current, after: 0, through: 0 })
  }

  #storeHints({ call, written, answered }: Round): void {
    if (written === undefined) return
    for (const home of this.#rule.homes(call.request))
      if (this.#core.peers.has(home) && !answered.has(home)) this.#hints.add(home, written)
  }
}
