import { backoffMs } from '../../core/base/backoff.ts'
import { AlthingError, asAlthingError, type ErrorCode } from '../../core/contracts/errors.ts'
import type { WatchEvent, WatchRequest } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { WatchStream } from '../../cluster/store/watch-stream.ts'
import { byRevisionAndKey, eventRevision } from '../../core/model/key-span.ts'
import type { EtcdCalls } from './calls.ts'
import type { Endpoint, OpenStream } from './endpoint.ts'
import type { Endpoints } from './endpoints.ts'
import { errorOfReason } from './etcd-errors.ts'
import { etcdRange } from './key-ranges.ts'
import { meet, type Met } from './meet.ts'
import {
  type EtcdEvent,
  type EtcdWatchRequest,
  type EtcdWatchResponse,
  eventType,
  methods,
} from './messages.ts'
import type { RangeReader } from './range-reader.ts'
import { assumedWhenHidden, reportsProgressInOrder, reportsStaleTokens } from './server-version.ts'

const pauses = { minMs: 20, maxMs: 1_000 }
/** A member that has been silent for this long is pinged. */
const maxIdleMs = 2_500
/** The member is given up after this long without an answer. */
const answerMs = 2_000
const callMs = 5_000

/** Errors that would recur on any member at any time. */
const permanentCodes: ReadonlySet<ErrorCode> = new Set([
  'invalid-argument',
  'permission-denied',
  'unauthenticated',
  'incompatible-peer',
  'too-large',
  'corrupt',
  'closed',
])

/**
 * One watch, on its own gRPC stream to one member. After a break, it resumes from the next revision.
 *
 * It starts one revision early and drops that revision, because etcd lets a watch begin at the compact revision,
 * whose deletions may be gone (https://github.com/etcd-io/etcd/issues/19179).
 */
export class EtcdWatch {
  readonly stream: WatchStream
  readonly #world: World
  readonly #endpoints: Endpoints
  readonly #calls: EtcdCalls
  readonly #reader: RangeReader
  readonly #request: WatchRequest
  readonly #ended: () => void
  readonly #closing = new AbortController()
  /** Identifies the current subscription, so that late messages of earlier ones are ignored. */
  #generation = 0
  #nextRevision: number | undefined
  #isCreated = false
  /** True if the watch has paused for a slow consumer since its last event. */
  #wasPaused = false
  #fragments: EtcdEvent[] = []
  #open: OpenStream<EtcdWatchRequest> | undefined
  #attempts = 0
  /** True after a denial that may be due to an expired token. It is retried once with a new one. */
  #wasRefused = false
  /** True if the current member sends a progress report only after all earlier events. */
  #trustsProgress = false
  /** True once the current member has confirmed the watch. */
  #isConfirmed = false
  #retry: Timer | undefined
  #tick: Timer | undefined

  constructor(
    world: World,
    parts: { readonly endpoints: Endpoints; readonly calls: EtcdCalls; readonly reader: RangeReader },
    request: WatchRequest,
    ended: () => void,
  ) {
    this.#world = world
    this.#endpoints = parts.endpoints
    this.#calls = parts.calls
    this.#reader = parts.reader
    this.#request = request
    this.#nextRevision = request.fromRevision
    this.#ended = ended
    this.stream = new WatchStream(
      { resume: () => this.#subscribe(), stop: () => this.#stop() },
      request.signal,
    )
  }

  start(): void {
    this.#subscribe()
  }

  #subscribe(): void {
    if (this.stream.isEnded) return
    const generation = ++this.#generation
    this.#openStream(generation).catch((error: unknown) => this.#failed(asAlthingError(error), generation))
  }

  async #openStream(generation: number): Promise<void> {
    const options = { timeoutMs: callMs, signal: this.#closing.signal }
    // Ask the quorum: a member that is behind would begin with changes that the caller has already seen.
    this.#nextRevision ??= (await this.#reader.newestRevision(this.#request.key, options)) + 1
    // There is no revision before the first to start from, so etcd would not report a compaction to revision 1.
    const isAtFirst = this.#nextRevision === 1 && !this.#isCreated
    if (isAtFirst && (await this.#reader.wasCompacted(this.#request.key, options)))
      return await this.#resync(generation)
    const member = await this.#calls.read(meet, options, false)
    const { endpoint, version } = member
    const token = await this.#calls.token(endpoint)
    if (this.stream.isEnded || generation !== this.#generation) return
    this.#fragments = []
    this.#isConfirmed = false
    this.#trustsProgress = reportsProgressInOrder(version)
    const open = endpoint.stream(
      methods.watch,
      { token, needsLeader: true },
      {
        message: (response) => this.#received(response, member, generation),
        ended: (error) => this.#failed(error ?? endedBy(endpoint), generation, endpoint),
      },
    )
    this.#open = open
    // A proxy may hide the version of an old etcd, which gives itself away by reporting progress without a watch.
    if (version === assumedWhenHidden) open.write({ progress: {} })
    open.write({ create: this.#creation(this.#nextRevision) })
    this.#startHeartbeat(endpoint, generation)
  }

  #creation(next: number): EtcdWatchRequest['create'] {
    const { key, rangeEnd } = etcdRange(this.#request)
    return {
      key,
      // etcd refuses an empty range. So watch a single key instead, and drop all its events.
      rangeEnd: this.#isEmpty ? '' : rangeEnd,
      startRevision: Math.max(1, next - 1),
      progressNotify: true,
      prevKv: this.#request.previous === true,
      fragment: true,
    }
  }

  get #isEmpty(): boolean {
    const { key, rangeEnd } = etcdRange(this.#request)
    return key === rangeEnd && rangeEnd !== '\u0000'
  }

  /** Handles one message of the stream: a cancellation, the confirmation, events, or a report of progress. */
  #received(response: EtcdWatchResponse, member: Met, generation: number): void {
    if (generation !== this.#generation || this.stream.isEnded) return
    this.#attempts = 0
    if (response.canceled) {
      this.#canceled(response, member, generation)
    } else if (response.created) {
      this.#isConfirmed = true
      this.#wasRefused = false
      if (!this.#isCreated)
        this.stream.push({ kind: 'created', revision: (this.#nextRevision as number) - 1 })
      this.#isCreated = true
    } else if (response.events.length > 0) {
      for (const event of response.events) this.#fragments.push(event)
      if (response.fragment) return
      const events = this.#fragments
      this.#fragments = []
      this.#deliver(events)
    } else if (!this.#isConfirmed) {
      // Only an old etcd reports progress before the watch exists.
      this.#trustsProgress = false
    } else if (response.watchId >= 0 || this.#trustsProgress) {
      this.#progressed(response.header?.revision ?? 0)
    }
  }

  #deliver(found: readonly EtcdEvent[]): void {
    const next = this.#nextRevision as number
    const events = this.#isEmpty ? [] : found.map(watchEventOf).filter((each) => eventRevision(each) >= next)
    const last = events.at(-1)
    if (last === undefined) return
    events.sort(byRevisionAndKey)
    const revision = eventRevision(last)
    this.#nextRevision = revision + 1
    this.#wasPaused = false
    if (!this.stream.push({ kind: 'events', revision, events })) this.#pause()
  }

  #progressed(revision: number): void {
    const next = this.#nextRevision as number
    if (revision < next - 1 || this.#fragments.length > 0) return
    this.#nextRevision = revision + 1
    if (this.#request.progressMs === undefined) return
    if (!this.stream.push({ kind: 'progress', revision })) this.#pause()
  }

  #canceled(response: EtcdWatchResponse, { endpoint, version }: Met, generation: number): void {
    if (response.compactRevision === 0) {
      const error = errorOfReason(response.cancelReason, endpoint.address) ?? endedBy(endpoint)
      if (error.code === 'permission-denied' && !this.#wasRefused && !reportsStaleTokens(version)) {
        this.#wasRefused = true
        this.#calls.forgetToken()
        this.#release()
        this.#subscribe()
        return
      }
      this.#failed(error, generation, endpoint)
      return
    }
    this.#release()
    this.#resync(generation).catch((error: unknown) => this.#failed(asAlthingError(error), generation))
  }

  /** The missed events are compacted, so deliver the whole range as it is now, and continue from there. */
  async #resync(generation: number): Promise<void> {
    const { key, end } = this.#request
    const range = end === undefined ? { key } : { key, end }
    const options = { timeoutMs: callMs, signal: this.#closing.signal }
    const { revision, kvs } = await this.#reader.whole(range, options)
    if (this.stream.isEnded || generation !== this.#generation) return
    const fromRevision = this.#nextRevision as number
    const reason = this.#wasPaused ? 'slow' : 'compacted'
    this.#wasPaused = false
    this.#nextRevision = Math.max(fromRevision, revision + 1)
    if (!this.#isCreated) this.stream.push({ kind: 'created', revision: fromRevision - 1 })
    this.#isCreated = true
    const isWanted = this.stream.push({ kind: 'resync', reason, fromRevision, revision, kvs })
    if (isWanted) this.#subscribe()
    else this.#pause()
  }

  /** Cancels the stream while the consumer is behind, so that it costs the member nothing. */
  #pause(): void {
    this.#wasPaused = true
    this.#generation++
    this.#release()
  }

  /** Pings a silent member. It also requests progress reports, if they are wanted and arrive in order. */
  #startHeartbeat(endpoint: Endpoint, generation: number): void {
    const connection = endpoint.generation
    const { progressMs } = this.#request
    const asksProgress = progressMs !== undefined && this.#trustsProgress
    const beatMs = asksProgress ? Math.min(maxIdleMs, Math.max(progressMs, 50)) : maxIdleMs
    let pingedMs: number | undefined
    let cancelPing: (() => void) | undefined
    const beat = (): void => {
      if (generation !== this.#generation || this.stream.isEnded) return
      const nowMs = this.#world.clock.monotonicMs()
      const isSilent =
        pingedMs !== undefined && endpoint.lastHeardMs < pingedMs && nowMs - pingedMs >= answerMs
      if (isSilent) {
        cancelPing?.()
        this.#endpoints.distrust(endpoint)
      }
      if (endpoint.generation !== connection) return this.#failed(endedBy(endpoint), generation, endpoint)
      if (asksProgress) this.#open?.write({ progress: {} })
      if (pingedMs === undefined || endpoint.lastHeardMs >= pingedMs) {
        pingedMs = nowMs - endpoint.lastHeardMs >= beatMs ? nowMs : undefined
        if (pingedMs !== undefined)
          cancelPing = endpoint.unary(methods.status, {}, { needsLeader: false }, () => undefined)
      }
      this.#tick = this.#world.timers.after(beatMs, beat)
    }
    this.#tick = this.#world.timers.after(beatMs, beat)
  }

  /** Ends the watch after a permanent error. After any other, it subscribes again, preferably at another member. */
  #failed(error: AlthingError, generation: number, endpoint?: Endpoint): void {
    if (generation !== this.#generation || this.stream.isEnded) return
    this.#generation++
    this.#release()
    if (!this.#calls.renewsTokenAfter(error)) {
      if (permanentCodes.has(error.code)) return this.stream.fail(error)
      if (endpoint !== undefined) this.#endpoints.avoid(endpoint)
    }
    const delayMs = backoffMs(this.#world.random, pauses, this.#attempts++)
    this.#retry = this.#world.timers.after(delayMs, () => this.#subscribe())
  }

  #release(): void {
    this.#tick?.cancel()
    this.#open?.cancel()
    this.#open = undefined
  }

  #stop(): void {
    this.#generation++
    this.#release()
    this.#retry?.cancel()
    this.#closing.abort()
    this.#ended()
  }
}

function endedBy(endpoint: Endpoint): AlthingError {
  return new AlthingError('unavailable', `etcd at ${endpoint.address} ended the watch`)
}

function watchEventOf({ type, kv, prevKv }: EtcdEvent): WatchEvent {
  if (kv === undefined) throw new AlthingError('corrupt', 'etcd sent a watch event without a key')
  const previous = { previous: prevKv }
  return type === eventType.delete
    ? { type: 'delete', key: kv.key, modRevision: kv.modRevision, ...previous }
    : { type: 'put', kv, ...previous }
}
