import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { hasSeen } from '../clocks/dotted-versions.ts'
import type { NodeId } from '../raft/types.ts'
import { mergedCauses } from './causes.ts'
import type { Core } from './core.ts'
import { isAmong, type Item, newest, type WriteId } from './entry.ts'
import { isOneKey, type Page, pageBefore, readPage, siblingsRefusal, writeOwn } from './local-calls.ts'
import type { Outcome, Request } from './requests.ts'
import { latest, merged, noStamps, type Stamps, stampOf, stampsPerMs } from './stamps.ts'
import type { Call, Style } from './style.ts'
import { copiesOf } from './view.ts'

const maxCalls = 50_000
const maxUnwrittenBytes = 64 * 1024 * 1024

/** How far a session may push a replica's stamps past its wall clock. It bounds the harm of a forged session. */
const maxAheadMs = 60_000

/**
 * The client requests in flight at one replica of a leaderless group. A call is admitted, gathers from other
 * replicas, waits until this replica has what its session has seen, runs, and is answered once its writes have
 * spread.
 */
export class Calls {
  readonly #core: Core
  readonly #style: Style
  readonly #calls = new Set<Call>()
  /** The calls that wait for this replica to catch up. */
  readonly #catchingUp = new Set<Call>()

  constructor(core: Core, style: Style) {
    this.#core = core
    this.#style = style
  }

  add(id: number, request: Request): void {
    const core = this.#core
    const error = this.#overloadError() ?? this.#availabilityError(request) ?? this.#style.refusal(request)
    if (error !== undefined) return core.journal.answer(id, { error })
    const { nowMs, silenceMs } = core
    const deadlineMs = nowMs + 2 * silenceMs
    const call: Call = { id, request, startedMs: nowMs, deadlineMs, told: noStamps, outcome: undefined }
    this.#calls.add(call)
    this.#style.gather(call, this.#missingData(call) !== undefined)
    this.advance(call)
  }

  /** Takes a call as far as it can go: runs it once its data is here, and answers it once its writes have spread. */
  advance(call: Call): void {
    if (!this.#calls.has(call)) return
    if (call.outcome === undefined) {
      if (!this.#style.hasGathered(call)) return
      if (this.#missingData(call) !== undefined) return void this.#catchingUp.add(call)
      this.#catchingUp.delete(call)
      const error = this.#run(call)
      if (error !== undefined) return this.#end(call, error)
    }
    if (call.request.op === 'read' || this.#style.hasSpread(call)) this.#end(call, undefined)
  }

  /** Rechecks the waiting calls, after this replica may have caught up. */
  wake(): void {
    for (const call of this.#catchingUp) this.advance(call)
  }

  tick(): void {
    for (const call of this.#calls) {
      this.advance(call)
      if (this.#calls.has(call) && this.#core.nowMs >= call.deadlineMs)
        this.#end(call, this.#timeoutError(call))
    }
  }

  #overloadError(): AlthingError | undefined {
    const { heldAnswers, unwrittenBytes } = this.#core.journal
    if (this.#calls.size + heldAnswers < maxCalls && unwrittenBytes < maxUnwrittenBytes) return undefined
    return refusal('overloaded', 'too many calls are waiting at this replica of the shard')
  }

  /** Returns an error if this replica does not serve now, or if the call's partition policy forbids serving it. */
  #availabilityError({ op, r, onPartition }: Request): AlthingError | undefined {
    const core = this.#core
    if (!core.isHolder) {
      const details = core.view.revision === 0 ? undefined : { holders: copiesOf(core.view) }
      return refusal(
        'unavailable',
        'this replica of the shard is catching up with the other replicas; retry shortly',
        details,
      )
    }
    if (core.isSealed) return refusal('unavailable', 'this replica of the shard is moving to another node')
    if (onPartition === 'continue' || core.hasQuorum) return undefined
    if (onPartition === 'read-only' && op === 'read' && r === 1) return undefined
    return refusal(
      'unavailable',
      `this replica of the shard is cut off from the majority, and onPartition is ${onPartition}`,
    )
  }

  /** Describes data that the call must see but this replica may lack. `floor` lists the writes its session has seen. */
  #missingData(call: Call): string | undefined {
    const { request, startedMs } = call
    const { view, state } = this.#core
    // A write of one key only needs a later stamp than its session has seen, not the data.
    const mustSee = request.op !== 'write' || latest(request.floor) > this.#maxStamp(request)
    for (const writer of mustSee ? request.floor.keys() : []) {
      if (this.#isWriter(writer) && !this.#hasWritesOf(call, writer) && !this.#isFresh(writer, startedMs))
        return `writes of node ${writer} that the session has seen`
    }
    if (request.op === 'write') {
      const entry = state.get(request.key)
      const isHere = (id: WriteId) => isAmong(id, state.known) || (entry !== undefined && hasSeen(entry, id))
      const mayStillArrive = ({ writer }: WriteId) =>
        this.#isWriter(writer) && !this.#isFresh(writer, startedMs)
      const isMissing = request.replaces?.some((id) => !isHere(id) && mayStillArrive(id))
      return isMissing === true ? 'siblings that the write replaces' : undefined
    }
    if (request.op !== 'read' || request.maxStalenessMs === undefined) return undefined
    const sinceMs = startedMs - request.maxStalenessMs
    const silent = view.holders.find((id) => !this.#isFresh(id, sinceMs))
    return silent === undefined ? undefined : `an update from node ${silent} within maxStalenessMs`
  }

  // Whether a node may still write. A member may already be a holder in a view that has not arrived here. Every
  // holder has all surviving writes of any other node.
  #isWriter(id: NodeId): boolean {
    const { holders, members } = this.#core.view
    return holders.includes(id) || members.includes(id)
  }

  #hasWritesOf({ request, told }: Call, writer: NodeId): boolean {
    const known = Math.max(stampOf(this.#core.state.known, writer), stampOf(told, writer))
    return known >= stampOf(request.floor, writer)
  }

  /** Whether this replica has every write that node `id` had accepted by `sinceMs`. */
  #isFresh(id: NodeId, sinceMs: number): boolean {
    const peer = this.#core.peers.get(id)
    return id === this.#core.self || (peer !== undefined && peer.freshMs >= sinceMs)
  }

  #maxStamp({ wallMs }: Request): number {
    return Math.max(this.#core.clock, (wallMs + maxAheadMs) * stampsPerMs)
  }

  #run(call: Call): AlthingError | undefined {
    const core = this.#core
    const { request } = call
    // Check again, since the call may have waited.
    const error =
      this.#availabilityError(request) ??
      (request.op === 'write' ? siblingsRefusal(core.state, request) : undefined)
    if (error !== undefined) return error
    if (request.op === 'read') {
      const page = readPage(core.state, request)
      call.outcome = this.#outcome(call, page, page.items, core.clock)
      return undefined
    }
    const before = pageBefore(core.state, request)
    const floor = latest(request.floor)
    const written = writeOwn(core, request, before, floor > this.#maxStamp(request) ? 0 : floor)
    const last = written.at(-1)
    const stamp = last === undefined ? core.clock : newest(last[1]).stamp
    call.outcome = this.#outcome(call, before, [...before.items, ...written], stamp)
    this.#style.spread(call, written)
    return undefined
  }

  /** Builds the answer, with the update to the session's `floor`: its record of the writes that it has seen. */
  #outcome(call: Call, page: Page, seen: readonly Item[], stamp: number): Outcome {
    const { request, startedMs } = call
    const { known, causesOfDeletes } = this.#core.state
    const forget = [...request.floor.keys()].filter(
      (id) => !this.#isWriter(id) || (!this.#hasWritesOf(call, id) && this.#isFresh(id, startedMs)),
    )
    let floor: Stamps = isOneKey(request) && forget.length === 0 ? noStamps : known
    for (const [, entry] of seen) floor = merged(floor, entry.seen)
    const causes = seen.flatMap(([, { versions }]) => versions.map(({ after }) => after))
    if (!isOneKey(request) || seen.length === 0) causes.push(causesOfDeletes)
    const after = request.op === 'read' ? mergedCauses(causes) : []
    return { ...page, stamp, after, floor: new Map([...floor].filter(([id]) => this.#isWriter(id))), forget }
  }

  #timeoutError(call: Call): AlthingError {
    if (call.outcome !== undefined) {
      const problem = `fewer than ${call.request.w} replicas have confirmed the write in time; it may still reach them`
      return new AlthingError('unavailable', problem, { outcome: 'unknown' })
    }
    const missing = this.#style.hasGathered(call) ? this.#missingData(call) : undefined
    if (missing === undefined)
      return refusal('unavailable', 'too few replicas of the shard have answered in time')
    return refusal('unavailable', `this replica of the shard is behind: it lacks ${missing}`)
  }

  #end(call: Call, error: AlthingError | undefined): void {
    this.#calls.delete(call)
    this.#catchingUp.delete(call)
    this.#core.journal.answer(call.id, error === undefined ? call.outcome : { error })
    this.#style.ended(call, error === undefined ? call.outcome : undefined)
  }
}
