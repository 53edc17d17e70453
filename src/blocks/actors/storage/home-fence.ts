// Fences a partition of actors whose type is spread over several stores ("homes"). The partition's fence key exists
// only in the home that serves it, and holds the owner's token. When a move takes the fence away, the owner finds the
// new one. The actors stay loaded meanwhile.
import { detached } from '../../../core/base/async-context.ts'
import { Backoff } from '../../../core/base/backoff.ts'
import { equalBytes, prefixRange, textFromByteString } from '../../../core/base/bytes.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { deleteKey, isPresent, kvsOf, putJson, writtenAt } from '../../../core/block/key-operations.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Compare, KeyValue, TxnReply, TxnRequest } from '../../../core/contracts/store.ts'
import { pause, settledWithin } from '../../../core/contracts/waiting.ts'
import { tokenOf } from '../directory.ts'
import { homeOf, mainHome } from '../homes/home-map.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Partition } from '../placement/partition.ts'
import type { Summarizer } from '../receipts/receipt-summary.ts'
import { type HomeLink, stallMs } from './home-link.ts'

export class HomeFence {
  /** Holds while the home serves the partition for this owner. */
  readonly isOwned: Compare
  /** Holds while the home serves the partition. */
  readonly isServed: Compare
  home: HomeLink
  epoch = 0
  /** The log of the partition's receipts, which move with it between homes. */
  receiptLog?: Summarizer
  readonly #silo: Silo
  readonly #partition: Partition
  readonly #value: Uint8Array
  #homeName: string | undefined
  #search: Promise<void> | undefined
  #searchStartMs = 0

  constructor(silo: Silo, partition: Partition) {
    const key = silo.kind.keys.fence(partition.index)
    this.#silo = silo
    this.#partition = partition
    this.#value = jsonBytes(partition.token)
    this.home = silo.homes.main
    this.isOwned = { target: 'value', key, op: '=', value: this.#value }
    this.isServed = isPresent(key)
  }

  get isCurrent(): boolean {
    return this.#search === undefined && this.#homeName === this.#listedHome
  }

  get isStalled(): boolean {
    if (this.#search === undefined) return this.home.isStalled
    return this.#silo.world.clock.monotonicMs() - this.#searchStartMs > stallMs
  }

  hasLeft(home: HomeLink): boolean {
    return home !== this.home || (this.#homeName ?? mainHome) !== this.#listedHome
  }

  /** Resolves once the fence has been found and set, or the host has stopped. */
  find(): Promise<void> {
    return (this.#search ??= detached(() => this.#find()))
  }

  /** Runs a transaction under `guard`, through outages and moves. Rejects with `closed` once the partition has left. */
  txn({ compare = [], then }: TxnRequest, guard: Compare): Promise<TxnReply> {
    const { signal } = this.#silo
    const request = { compare: [guard, ...compare], then, else: [{ op: 'range', key: guard.key } as const] }
    return this.#silo.insist(async () => {
      for (let isLost = !this.isCurrent; ; isLost = true) {
        if (isLost) await this.find()
        if (signal.aborted) break
        const reply = await this.home.txn(request)
        if (reply.succeeded) return reply
        const [fence] = kvsOf(reply)
        // If the guard holds, then one of the caller's own comparisons has failed.
        if (fence !== undefined && (guard === this.isServed || this.#isMine(fence))) return reply
        if (this.#partition.phase === 'released' && guard === this.isOwned) break
      }
      throw refusal('closed', "the actor's partition has left this host")
    })
  }

  /** Fences an actor that stays to finish a method. Returns `isServed`, or `undefined` if the home does not answer. */
  async putLate(key: string): Promise<Compare | undefined> {
    let guard: Compare | undefined
    const writing = this.txn({ then: [putJson(key, {})] }, this.isOwned).then(() => (guard = this.isServed))
    await settledWithin(this.#silo.world, writing, 2 * stallMs)
    return guard
  }

  get #listedHome(): string {
    return homeOf(this.#silo.homes.locator.homes, this.#partition.index)
  }

  #isMine({ value }: KeyValue): boolean {
    return equalBytes(value, this.#value)
  }

  async #find(): Promise<void> {
    const { world, signal, homes } = this.#silo
    const backoff = new Backoff(world.random, { minMs: 5, maxMs: 250 })
    this.#searchStartMs = world.clock.monotonicMs()
    while (!signal.aborted) {
      const name = this.#listedHome
      try {
        const home = homes.linkTo(await homes.locator.open(name))
        if ((await this.#takeFence(home)) && !signal.aborted) {
          this.home = home
          this.#homeName = name
          this.epoch++
          this.#search = undefined
          return this.#silo.deliveries.open(this.#partition)
        }
      } catch (error) {
        await this.#silo.report('could not reach the home of some actors; retrying', error, { home: name })
      }
      await pause(world, backoff.nextMs(), signal)
    }
  }

  /** Writes this owner's token to the fence. Deletes the `late` keys of former owners' actors that have ended. */
  async #takeFence(home: HomeLink): Promise<boolean> {
    const { homes, kind } = this.#silo
    const { index, token, elsewhere } = this.#partition
    const { key } = this.isOwned
    const late = { op: 'range', ...prefixRange(kind.keys.of('late', index)), keysOnly: true } as const
    let reply = await home.txn({ then: [{ op: 'range', key }, late] })
    const [fence] = kvsOf(reply)
    if (fence === undefined || this.#partition.phase === 'released') return fence !== undefined
    if (!this.#isMine(fence)) {
      // The order matters: a later owner either shows in the directory, or changes the fence after it was read.
      const [owner] = kvsOf(await homes.main.txn({ then: [{ op: 'range', key: kind.keys.owner(index) }] }))
      if (owner === undefined || tokenOf(owner) !== token) return false
      reply = await home.txn({
        compare: [writtenAt(key, fence.modRevision)],
        then: [{ op: 'put', key, value: this.#value }, late],
      })
      if (!reply.succeeded) return false
    }
    const stale = kvsOf(reply, 1).filter((kv) => {
      const [lateToken, ...id] = textFromByteString(kv.key.slice(late.key.length)).split('/')
      return Number(lateToken) !== token && Number(lateToken) !== elsewhere.get(id.join('/'))
    })
    const deletions = await Promise.all(
      stale.map((kv) => home.txn({ compare: [this.isOwned], then: [deleteKey(kv.key)] })),
    )
    return deletions.every(({ succeeded }) => succeeded)
  }
}
