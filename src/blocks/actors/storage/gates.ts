import { bytesFromText, prefixRange } from '../../../core/base/bytes.ts'
import { deleteKey, isAbsent, kvsOf, putJson, writtenAt } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import type { Compare, LeaseId, TxnRequest } from '../../../core/contracts/store.ts'
import type { Silo } from '../hosting/silo.ts'
import type { HomeLink } from './home-link.ts'

// A gate is a key with the number of the last transaction in one of a host's write lanes, so that a resend applies
// only once. In the main store, gates are on the host's lease. In other stores they must outlast any outage, so later
// hosts delete them.
export class Gates {
  readonly #home: HomeLink
  readonly #prefix: string
  readonly #lease: LeaseId | undefined
  readonly #expected = new Map<number, Compare>()

  constructor(silo: Silo, home: HomeLink) {
    this.#home = home
    this.#prefix = `${silo.kind.keys.gates}${silo.id}/`
    if (home === silo.homes.main) this.#lease = silo.lease.id
    else
      this.#sweep(silo).catch((error: unknown) =>
        silo.report('could not delete the keys of former actor hosts', error),
      )
  }

  isReady(lane: number): boolean {
    return this.#lease !== undefined || this.#expected.has(lane)
  }

  /** Creates a gate that has no lease. A first transaction that expected no gate could apply again after `#sweep`. */
  async create(lane: number): Promise<void> {
    const key = this.#prefix + lane
    const read = { op: 'range', key } as const
    const reply = await this.#home.txn({ compare: [isAbsent(key)], then: [putJson(key, 0)], else: [read] })
    this.#expected.set(lane, writtenAt(key, kvsOf(reply)[0]?.modRevision ?? reply.revision))
  }

  /** Makes a transaction apply at most once. If it fails, its reply holds the gate's value. */
  guard(lane: number, number: number, { compare = [], then = [] }: TxnRequest): TxnRequest {
    const key = this.#prefix + lane
    return {
      compare: [this.#expected.get(lane) ?? { target: 'version', key, op: '=', value: 0 }, ...compare],
      then: [{ op: 'put', key, value: bytesFromText(String(number)), lease: this.#lease }, ...then],
      else: [{ op: 'range', key }],
    }
  }

  passed(lane: number, number: number): void {
    const value = bytesFromText(String(number))
    this.#expected.set(lane, { target: 'value', key: this.#prefix + lane, op: '=', value })
  }

  /** Deletes the gates of dead hosts. A host is listed before it has a gate, so the gates are read first. */
  async #sweep({ store, kind: { keys } }: Silo): Promise<void> {
    const gates = await readWholeRange(this.#home.store, { ...prefixRange(keys.gates), keysOnly: true })
    const hosts = await readWholeRange(store, { ...prefixRange(keys.hosts), keysOnly: true })
    const live = new Set(hosts.kvs.map(({ key }) => key.slice(keys.hosts.length)))
    const dead = gates.kvs.filter(({ key }) => !live.has(key.slice(keys.gates.length, key.lastIndexOf('/'))))
    await Promise.all(dead.map(({ key }) => this.#home.txn({ then: [deleteKey(key)] })))
  }
}
