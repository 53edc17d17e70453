import type { ByteString } from '../../core/base/bytes.ts'
import type { Fence } from '../../core/block/fencing.ts'
import type { KeyValue, WatchEvent } from '../../core/contracts/store.ts'
import type { Line, LineView } from './line.ts'

/** A view of a line at one revision. */
export interface Sighting {
  readonly view: LineView
  readonly revision: number
}

/** Keeps a view that has all earlier parties current from the line's events. A waiter then needs no read when its turn comes. */
export class FollowedView {
  readonly #line: Line
  readonly #token: number
  readonly #counts: readonly number[]
  readonly #hasLater: boolean
  readonly #kvs = new Map<ByteString, KeyValue>()
  #revision: number

  constructor(line: Line, own: Fence, { view, revision }: Sighting) {
    const { before, later = [], setting, counts } = view
    this.#line = line
    this.#token = own.token
    this.#counts = counts
    // The read of an entry precedes the own key, and without that, later parties would seem to hold.
    this.#hasLater = later.some(({ key }) => key === own.key)
    this.#revision = revision
    for (const kv of [...before, ...later]) this.#kvs.set(kv.key, kv)
    if (setting !== undefined) this.#kvs.set(setting.key, setting)
  }

  get sighting(): Sighting {
    const kvs = [...this.#kvs.values()]
    const view = {
      before: kvs.filter(({ createRevision }) => createRevision < this.#token),
      hasAllBefore: true,
      counts: this.#counts,
      later: this.#hasLater ? kvs.filter(({ createRevision }) => createRevision >= this.#token) : undefined,
      setting: kvs.find(({ key }) => key === this.#line.setting),
    }
    return { view, revision: this.#revision }
  }

  apply(events: readonly WatchEvent[]): void {
    for (const event of events) {
      if (event.type === 'put') this.#kvs.set(event.kv.key, event.kv)
      else this.#kvs.delete(event.key)
      this.#revision = event.type === 'put' ? event.kv.modRevision : event.modRevision
    }
  }
}
