import { putJson, readKeys, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import type { QueueLimits, Rate, StoredJob } from '../../../core/contracts/job-store.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { beginAging, nextStartMs, type Starts } from '../model/starts.ts'
import type { OldRecords } from './old-records.ts'

/** In `rates/KEY`: the starts in each twentieth of the window. The key of the queue's own rate is empty. */
type OldWindow = readonly (readonly [beginMs: number, count: number, isPending?: true])[]

const partMsOf = ({ perMs }: Rate): number => perMs / 20

/** The engine cannot see starts from before the move. Until those have left the window, each start must also fit the windows of version 0.1.0. */
export class OldRates {
  readonly #old: OldRecords
  readonly #limits: QueueLimits
  #sealedAtMs = -Infinity
  #counting: Promise<unknown> = Promise.resolve()

  constructor(old: OldRecords, limits: QueueLimits) {
    this.#old = old
    this.#limits = limits
  }

  /** Call it once the queue has moved. */
  async load(): Promise<void> {
    if (this.#rates.length === 0) return
    const [seal] = await readKeys(this.#old.link.store, [this.#old.key('upgrade')])
    const atMs = seal && recordIn(seal)
    if (typeof atMs === 'number') this.#sealedAtMs = atMs
  }

  appliesAt(nowMs: number): boolean {
    return this.#rates.some((rate) => nowMs < this.#expiryMs(rate))
  }

  /** Deletes the windows once they have expired. */
  async tidy(nowMs: number): Promise<void> {
    if (this.#sealedAtMs === -Infinity || this.appliesAt(nowMs)) return
    const { store } = this.#old.link
    await store.txn({ then: [{ op: 'delete', ...this.#old.range('rates') }] })
    this.#sealedAtMs = -Infinity
  }

  /** Counts the start of a claimed job, or resolves with the time when it may start. */
  count(job: StoredJob): Promise<number | undefined> {
    const counted = this.#counting.then(() => this.#count(job))
    this.#counting = counted.catch(() => {})
    return counted
  }

  get #rates(): Rate[] {
    return [this.#limits.rate, this.#limits.perKey?.rate].filter((rate) => rate !== undefined)
  }

  #expiryMs(rate: Rate): number {
    return Math.ceil(this.#sealedAtMs + rate.perMs + partMsOf(rate))
  }

  /** The time of the claim decides, so a job cannot overtake one that was postponed. */
  async #count({ key, atMs }: StoredJob): Promise<number | undefined> {
    const { store } = this.#old.link
    const limits = [
      { name: '', rate: this.#limits.rate },
      { name: key, rate: key === '' ? undefined : this.#limits.perKey?.rate },
    ].flatMap(({ name, rate }) => (rate === undefined ? [] : { key: this.#old.key(`rates/${name}`), rate }))
    while (limits.length > 0) {
      const found = await readKeys(
        store,
        limits.map((limit) => limit.key),
      )
      const windows = limits.map((limit, i) => ({ ...limit, starts: this.#startsIn(found[i], limit.rate) }))
      const freeAtMs = Math.max(
        ...windows.map(({ starts, rate }) => Math.min(nextStartMs(starts, rate, atMs), this.#expiryMs(rate))),
      )
      if (freeAtMs > atMs) return freeAtMs
      const { succeeded } = await store.txn({
        compare: limits.map((limit, i) => writtenAt(limit.key, found[i]?.modRevision ?? 0)),
        then: windows.map((each) => putJson(each.key, withStart(each.starts, each.rate, atMs))),
      })
      if (succeeded) break
    }
    return undefined
  }

  #startsIn(kv: KeyValue | undefined, rate: Rate): Starts {
    const parts = kv === undefined ? [] : recordIn<OldWindow>(kv)
    return {
      pending: 0,
      aging: parts.map(([beginMs, count, isPending]) => [
        Math.max(beginMs, isPending ? this.#sealedAtMs : 0) + partMsOf(rate),
        count,
      ]),
    }
  }
}

function withStart(starts: Starts, rate: Rate, nowMs: number): OldWindow {
  beginAging(starts, rate, nowMs)
  return starts.aging.map(([endMs, count]) => [endMs - partMsOf(rate), count])
}
