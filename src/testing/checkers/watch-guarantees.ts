import type { WatchBatch, WatchEvent, WatchRequest } from '../../core/contracts/store.ts'
import { eventKey, eventRevision } from '../../core/model/key-span.ts'
import { type EventLog, isInRange, sameEvent, sameKeyValue } from './event-log.ts'
import { FindingsCollector, type FindingsResult } from './verdict.ts'

/** The revision of an empty store. */
const firstRevision = 1

/** A watcher's request, and the events that it received. */
export interface WatchObservation {
  /** The watcher's name, used in violation messages. */
  readonly name: string
  readonly request: Pick<WatchRequest, 'key' | 'end' | 'fromRevision' | 'previous'>
  /** The batches that the watcher received, in arrival order. */
  readonly batches: readonly WatchBatch[]
  /** The revision up to which the watcher must have received every event. Default: the last one that it saw. */
  readonly completeUntil?: number
}

/**
 * Checks watchers against the event log. Each finding names the guarantee that was broken:
 * - `ordered`: revisions never decrease.
 * - `unique`: no event is delivered twice.
 * - `complete`: no event is skipped.
 * - `atomic`: the events of one revision arrive in one batch.
 * - `resumable`: a watch starts exactly at the requested revision.
 * - `previous`: previous values are correct, if requested.
 * - `progress`: progress notifications cover only delivered revisions.
 * - `truthful`: every event matches the log.
 * - `filtered`: no event is outside the watched range.
 * - `resync`: the snapshot after a compaction is correct and leaves no gap.
 * - `created`: the creation notice arrives once, first.
 */
export function checkWatches(log: EventLog, observations: readonly WatchObservation[]): FindingsResult {
  const findings = new FindingsCollector()
  for (const observation of observations) new WatchReplay(log, observation, findings).run()
  return findings.result()
}

/** Goes through the batches that one watcher has received, and compares them with the log. */
class WatchReplay {
  readonly #log: EventLog
  readonly #observation: WatchObservation
  readonly #findings: FindingsCollector
  readonly #seen = new Set<string>()
  /** The watcher has every requested event up to this revision. Absent until the watch's start is known. */
  #position: number | undefined
  #isCreated = false

  constructor(log: EventLog, observation: WatchObservation, findings: FindingsCollector) {
    this.#log = log
    this.#observation = observation
    this.#findings = findings
    const { fromRevision } = observation.request
    this.#position = fromRevision === undefined ? undefined : fromRevision - 1
  }

  run(): void {
    for (const batch of this.#observation.batches) this.#take(batch)
    const { completeUntil } = this.#observation
    if (completeUntil !== undefined && this.#position !== undefined) {
      this.#expectDeliveredUpTo(completeUntil, 'complete', 'at the end')
    }
  }

  #take(batch: WatchBatch): void {
    if (batch.kind === 'created') this.#takeCreated(batch.revision)
    else {
      if (!this.#isCreated) this.#report('created', `${batch.kind} came before created`)
      this.#isCreated = true
      if (batch.kind === 'events') this.#takeEvents(batch.events, batch.revision)
      else if (batch.kind === 'progress') this.#takeProgress(batch.revision)
      else this.#takeResync(batch)
    }
  }

  #takeCreated(revision: number): void {
    if (this.#isCreated) this.#report('created', `created came twice, again at revision ${revision}`)
    this.#isCreated = true
    this.#position ??= revision
  }

  #takeEvents(events: readonly WatchEvent[], revision: number): void {
    const last = events.at(-1)
    if (last === undefined) this.#report('atomic', `a batch at revision ${revision} has no events`)
    let newest = 0
    for (const event of events) {
      this.#checkEvent(event, newest)
      newest = Math.max(newest, eventRevision(event))
    }
    if (newest > revision) {
      this.#report('atomic', `a batch of revision ${revision} has an event of revision ${newest}`)
    }
    this.#expectDeliveredUpTo(
      Math.max(newest, revision),
      this.#gapName(),
      `in the batch of revision ${revision}`,
      events,
    )
  }

  /** Checks one event against the request, the events before it and the log. */
  #checkEvent(event: WatchEvent, newestInBatch: number): void {
    const key = eventKey(event)
    const revision = eventRevision(event)
    const what = `${event.type} of ${JSON.stringify(key)} at revision ${revision}`
    const identity = `${revision} ${key}`
    const isRepeated = this.#seen.has(identity)
    if (isRepeated) this.#report('unique', `${what} came twice`)
    this.#seen.add(identity)
    if (!isInRange(this.#observation.request, key)) this.#report('filtered', `${what} was not asked for`)
    if (revision < newestInBatch) this.#report('ordered', `${what} came after revision ${newestInBatch}`)
    const position = this.#position ?? 0
    const from = this.#observation.request.fromRevision
    if (from !== undefined && revision < from) {
      this.#report('resumable', `${what} came, but revision ${from} was asked for`)
    } else if (revision < position) {
      this.#report('ordered', `${what} came after revision ${position}`)
    } else if (revision === position && !isRepeated) {
      this.#report('atomic', `${what} came after the batch of that revision`)
    }
    const truth = this.#log.newestAt(key, revision)
    if (truth === undefined || !sameEvent(truth, event)) {
      this.#report('truthful', `${what} is not in the log as it came`)
    }
    if (this.#observation.request.previous !== true) return
    const before = this.#log.newestAt(key, revision - 1)
    if (!sameKeyValue(before?.type === 'put' ? before.kv : undefined, event.previous)) {
      this.#report('previous', `${what} came with a wrong previous value`)
    }
  }

  #takeProgress(revision: number): void {
    const newest = this.#log.revisions.at(-1)?.revision ?? firstRevision
    if (this.#position !== undefined && revision < this.#position && this.#hasBegun()) {
      this.#report('progress', `progress goes back from revision ${this.#position} to ${revision}`)
    }
    if (revision > newest && revision > (this.#observation.completeUntil ?? Number.POSITIVE_INFINITY)) {
      this.#report('progress', `progress at revision ${revision}, which the store has not reached`)
    }
    this.#expectDeliveredUpTo(revision, 'progress', `although progress tells revision ${revision}`)
  }

  #takeResync(batch: WatchBatch & { readonly kind: 'resync' }): void {
    const { fromRevision, revision, kvs } = batch
    const expected = (this.#position ?? 0) + 1
    if (fromRevision > expected)
      this.#expectDeliveredUpTo(fromRevision - 1, 'resync', `before the resync from ${fromRevision}`)
    if (revision < expected - 1)
      this.#report('resync', `resync goes back from revision ${expected - 1} to ${revision}`)
    const truth = this.#log.stateAt(this.#observation.request, revision)
    const isSame = kvs.length === truth.size && kvs.every((kv) => sameKeyValue(truth.get(kv.key), kv))
    if (!isSame) this.#report('resync', `the list of the resync is not the range at revision ${revision}`)
    this.#position = Math.max(this.#position ?? 0, revision)
  }

  /** Reports the log's events up to `revision` that the watcher lacks, and advances the position there. */
  #expectDeliveredUpTo(
    revision: number,
    guarantee: string,
    where: string,
    received: readonly WatchEvent[] = [],
  ): void {
    const after = this.#position ?? revision
    const given = new Set(received.map((event) => `${eventRevision(event)} ${eventKey(event)}`))
    for (const { revision: at, events } of this.#log.between(
      this.#observation.request,
      after + 1,
      revision,
    )) {
      const missing = events.filter((event) => !given.has(`${at} ${eventKey(event)}`))
      for (const event of missing) {
        const isPart = missing.length < events.length
        const what = `${event.type} of ${JSON.stringify(eventKey(event))} at revision ${at}`
        this.#report(isPart ? 'atomic' : guarantee, `${what} is missing ${where}`)
      }
    }
    this.#position = Math.max(after, revision)
  }

  /** Whether the position has reached the requested start. */
  #hasBegun(): boolean {
    return (this.#position ?? 0) >= (this.#observation.request.fromRevision ?? 0)
  }

  /** The guarantee that a missing event breaks at the current position. */
  #gapName(): string {
    return this.#hasBegun() ? 'complete' : 'resumable'
  }

  #report(guarantee: string, message: string): void {
    this.#findings.add(guarantee, `watcher ${this.#observation.name}: ${message}`)
  }
}
