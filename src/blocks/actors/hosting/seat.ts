import { detached } from '../../../core/base/async-context.ts'
import { Backoff } from '../../../core/base/backoff.ts'
import { equalBytes, prefixRange, textFromByteString } from '../../../core/base/bytes.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { insist } from '../../../core/block/insist.ts'
import { deleteKey, isPresent, writtenAt } from '../../../core/block/key-operations.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Compare, KeyValue, TxnReply, TxnRequest } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { ActorParts } from '../actor-parts.ts'
import { tokenOf } from '../directory.ts'
import { homeOf, mainHome } from '../homes/home-map.ts'
import { kvsOf } from '../homes/locator.ts'
import { type HomeLink, stallMs } from './home-link.ts'
import type { HostHomes } from './host-homes.ts'
import type { Summarizer } from './receipt-summary.ts'

interface Owned {
  readonly index: number
  readonly token: number
  readonly elsewhere: ReadonlyMap<string, number>
}

/**
 * An owner's hold on a partition in its home. The partition's fence exists only in the home that serves it, and holds the
 * owner's token. When a move takes the fence away, the seat finds the new one. The actors stay loaded meanwhile.
 */
export class Seat {
  /** Holds while the home serves the partition for this owner. */
  readonly isOwned: Compare
  /** Holds while the home serves the partition. */
  readonly isServed: Compare
  home: HomeLink
  /** Changes whenever the home may have. Revisions of different homes cannot be compared. */
  epoch = 0
  /** The host has given the partition up. Only its stragglers still use the seat. */
  isReleased = false
  /** Of the partition's receipts, which move with it between homes. */
  summarizer: Summarizer | undefined
  readonly #parts: ActorParts
  readonly #homes: HostHomes
  readonly #partition: Owned
  readonly #value: Uint8Array
  readonly #onFound: () => void
  #name: string | undefined
  #search: Promise<void> | undefined
  #searchMs = 0

  constructor(parts: ActorParts, homes: HostHomes, partition: Owned, onFound: () => void) {
    const key = parts.kind.keys.fence(partition.index)
    this.#parts = parts
    this.#homes = homes
    this.#partition = partition
    this.#onFound = onFound
    this.#value = jsonBytes(partition.token)
    this.home = homes.linkTo(parts.store)
    this.isOwned = { target: 'value', key, op: '=', value: this.#value }
    this.isServed = isPresent(key)
  }

  /** As far as this host knows, `home` serves the partition. */
  get isCurrent(): boolean {
    return this.#search === undefined && this.#name === this.#listedHome
  }

  get isStalled(): boolean {
    if (this.#search === undefined) return this.home.isStalled
    return this.#parts.world.clock.monotonicMs() - this.#searchMs > stallMs
  }

  /** The directory lists another home than this one. */
  hasLeft(home: HomeLink): boolean {
    return home !== this.home || (this.#name ?? mainHome) !== this.#listedHome
  }

  /** Resolves once the fence has been found and set, or the host has stopped. */
  find(): Promise<void> {
    return (this.#search ??= detached(() => this.#find()))
  }

  /** Retries through outages and moves. Rejects with `closed` if the host has stopped, or if `isOwned` fails after the release. */
  txn({ compare = [], then }: TxnRequest, guard: Compare): Promise<TxnReply> {
    const { signal } = this.#homes
    const request = { compare: [guard, ...compare], then, else: [{ op: 'range', key: guard.key } as const] }
    return insist(this.#parts.world, signal, async () => {
      for (let isLost = !this.isCurrent; ; isLost = true) {
        if (isLost) await this.find()
        if (signal.aborted) break
        const reply = await this.home.txn(request)
        if (reply.succeeded) return reply
        const [fence] = kvsOf(reply)
        if (fence !== undefined && (guard === this.isServed || this.#isMine(fence))) return reply
        if (this.isReleased && guard === this.isOwned) break
      }
      throw refusal('closed', "the actor's partition has left this host")
    })
  }

  get #listedHome(): string {
    return homeOf(this.#homes.locator.homes, this.#partition.index)
  }

  #isMine({ value }: KeyValue): boolean {
    return equalBytes(value, this.#value)
  }

  async #find(): Promise<void> {
    const { world, kind } = this.#parts
    const { signal, locator } = this.#homes
    const backoff = new Backoff(world.random, { minMs: 5, maxMs: 250 })
    this.#searchMs = world.clock.monotonicMs()
    while (!signal.aborted) {
      const name = this.#listedHome
      try {
        const home = this.#homes.linkTo(await locator.open(name))
        if ((await this.#take(home)) && !signal.aborted) {
          this.home = home
          this.#name = name
          this.epoch++
          this.#search = undefined
          return this.isReleased ? undefined : this.#onFound()
        }
      } catch (error) {
        await loopFailed(world, signal, 'could not reach the home of some actors; retrying', error, {
          actors: kind.name,
          home: name,
        })
      }
      await pause(world, backoff.nextMs(), signal)
    }
  }

  /** Fences out the former owners, and those of their stragglers that the directory no longer lists. */
  async #take(home: HomeLink): Promise<boolean> {
    const { store, kind } = this.#parts
    const { index, token, elsewhere } = this.#partition
    const { key } = this.isOwned
    const late = { op: 'range', ...prefixRange(kind.keys.of('late', index)), keysOnly: true } as const
    let reply = await home.txn({ then: [{ op: 'range', key }, late] })
    const [fence] = kvsOf(reply)
    if (fence === undefined || this.isReleased) return fence !== undefined
    if (!this.#isMine(fence)) {
      // In this order: a later owner either shows in the directory, or changes the fence after it was read.
      const [owner] = kvsOf(
        await this.#homes.linkTo(store).txn({ then: [{ op: 'range', key: kind.keys.owner(index) }] }),
      )
      if (owner === undefined || tokenOf(owner) !== token) return false
      reply = await home.txn({
        compare: [writtenAt(key, fence.modRevision)],
        then: [{ op: 'put', key, value: this.#value }, late],
      })
      if (!reply.succeeded) return false
    }
    const stale = kvsOf(reply, 1).filter((kv) => {
      const [itsToken, ...id] = textFromByteString(kv.key.slice(late.key.length)).split('/')
      return Number(itsToken) !== token && Number(itsToken) !== elsewhere.get(id.join('/'))
    })
    const ends = await Promise.all(
      stale.map((kv) => home.txn({ compare: [this.isOwned], then: [deleteKey(kv.key)] })),
    )
    return ends.every(({ succeeded }) => succeeded)
  }
}
