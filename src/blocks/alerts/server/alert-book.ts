import { createHash } from 'node:crypto'
import { type ByteString, prefixRange } from '../../../core/base/bytes.ts'
import { jsonBytes, objectFromBytes } from '../../../core/base/json-bytes.ts'
import { isPresent, writtenAt } from '../../../core/block/key-operations.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions, Operation, Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { randomId } from '../../../core/block/names.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { type Alert, alertKey } from './alert-judge.ts'
import { groupOf, type Labels } from './alert-readings.ts'
import type { KnownHours } from './usual-hours.ts'
import { didYouMean } from '../../../core/contracts/no-such-name.ts'

const prefix = '/althing/alerts/'
const statePrefix = `${prefix}state/`
const hoursPrefix = `${prefix}hours/`
const silencePrefix = `${prefix}silences/`
const maxSilences = 1_000
/** The most alerts that one transaction changes. Each takes two operations: a comparison and a write. */
const maxChanges = 50

/** Mutes the notifications of matching alerts for a while. */
export interface Silence {
  readonly id: string
  /** The rule's name, or `*` for all rules. */
  readonly rule: string
  /** The silence applies only to alerts with these labels. */
  readonly labels: Labels
  readonly untilMs: number
  readonly reason: string
  readonly by: string
}

/** The stored alerts, and the revision of each for a conditional write. Both are keyed by rule and labels. */
export interface StoredAlerts {
  readonly alerts: ReadonlyMap<string, Alert>
  readonly revisions: ReadonlyMap<string, number>
}

/** Reads and writes the alerts' state in the store: the alerts, the silences, and the metrics' usual hourly ranges. */
export class AlertBook {
  readonly #store: Store
  readonly #world: World

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
  }

  async alerts(options?: CallOptions): Promise<StoredAlerts> {
    const { kvs } = await readWholeRange(this.#store, prefixRange(statePrefix), options)
    const alerts = new Map<string, Alert>()
    const revisions = new Map<string, number>()
    for (const { value, modRevision } of kvs) {
      const alert = objectFromBytes<Alert>(value)
      if (alert?.rule === undefined || alert.labels === undefined) continue
      const key = alertKey(alert.rule, groupOf(alert.labels, Object.keys(alert.labels)))
      alerts.set(key, alert as Alert)
      revisions.set(key, modRevision)
    }
    return { alerts, revisions }
  }

  /** Writes changed alerts. Returns false if another writer changed one of them; some batches may then be written. */
  async write(
    changes: ReadonlyMap<string, Alert | undefined>,
    { revisions }: Pick<StoredAlerts, 'revisions'>,
    options?: CallOptions,
  ): Promise<boolean> {
    const entries = [...changes]
    for (let i = 0; i < entries.length; i += maxChanges) {
      const batch = entries.slice(i, i + maxChanges)
      const compare = batch.map(([key]) => writtenAt(storeKey(statePrefix, key), revisions.get(key) ?? 0))
      const then = batch.map(([key, alert]): Operation => {
        const target = storeKey(statePrefix, key)
        return alert === undefined
          ? { op: 'delete', key: target }
          : { op: 'put', key: target, value: jsonBytes(alert) }
      })
      const { succeeded } = await this.#store.txn({ compare, then }, options)
      if (!succeeded) return false
    }
    return true
  }

  async hours(options?: CallOptions): Promise<ReadonlyMap<string, KnownHours>> {
    const { kvs } = await readWholeRange(this.#store, prefixRange(hoursPrefix), options)
    return new Map(
      kvs.flatMap(({ value }) => {
        const { series, hours } = objectFromBytes<{ series: string; hours: KnownHours }>(value) ?? {}
        return series === undefined || hours === undefined ? [] : [[series, hours] as const]
      }),
    )
  }

  async writeHours(changes: ReadonlyMap<string, KnownHours>, options?: CallOptions): Promise<void> {
    for (const [series, hours] of changes)
      await this.#put(storeKey(hoursPrefix, series), { series, hours }, options)
  }

  /** Returns the silences in force, sorted by their end. */
  async silences(options?: CallOptions): Promise<readonly Silence[]> {
    const { kvs } = await readWholeRange(this.#store, prefixRange(silencePrefix), options)
    const nowMs = this.#world.clock.wallMs()
    return kvs
      .flatMap(({ value }) => (objectFromBytes<Silence>(value) as Silence | undefined) ?? [])
      .filter(({ untilMs }) => untilMs > nowMs)
      .toSorted((a, b) => a.untilMs - b.untilMs)
  }

  async silence(silence: Omit<Silence, 'id'>, options?: CallOptions): Promise<Silence> {
    await this.#forgetEnded(options)
    const withId = { id: randomId(this.#world), ...silence }
    await this.#put(silencePrefix + withId.id, withId, options)
    return withId
  }

  /** Ends a silence early. Rejects with `not-found` if there is none with this id. */
  async unsilence(id: string, options?: CallOptions): Promise<void> {
    const key = silencePrefix + encodeURIComponent(id)
    const compare = [isPresent(key)]
    const { succeeded } = await this.#store.txn({ compare, then: [{ op: 'delete', key }] }, options)
    if (succeeded) return
    const ids = (await this.silences(options)).map((each) => each.id)
    throw refusal('not-found', `there is no silence ${id}${didYouMean(id, ids)}`)
  }

  #put(key: ByteString, value: object, options?: CallOptions): Promise<unknown> {
    return this.#store.txn({ then: [{ op: 'put', key, value: jsonBytes(value) }] }, options)
  }

  /** Deletes expired silences to make room. Rejects with `overloaded` if too many are still in force. */
  async #forgetEnded(options?: CallOptions): Promise<void> {
    const { kvs } = await readWholeRange(this.#store, prefixRange(silencePrefix), options)
    const nowMs = this.#world.clock.wallMs()
    const ended = kvs.filter(({ value }) => (objectFromBytes<Silence>(value)?.untilMs ?? 0) <= nowMs)
    if (kvs.length - ended.length >= maxSilences)
      throw refusal(
        'overloaded',
        `the limit of ${maxSilences} silences is reached; remove one that you no longer need`,
      )
    const gone = ended.slice(0, maxChanges).map(({ key }): Operation => ({ op: 'delete', key }))
    if (gone.length > 0) await this.#store.txn({ then: gone }, options)
  }
}

export function isSilenced({ rule, labels }: Alert, silences: readonly Silence[]): boolean {
  return silences.some(
    (silence) =>
      (silence.rule === '*' || silence.rule === rule) &&
      Object.entries(silence.labels).every(([name, value]) => labels[name] === value),
  )
}

/** Builds a store key from the name's hash, since an alert's labels may be longer than a key may be. */
function storeKey(keyPrefix: string, name: string): ByteString {
  return keyPrefix + createHash('sha256').update(name).digest('hex').slice(0, 32)
}
