// The storage of one partition of actors, in whichever store ("home") holds it. Calls retry through outages and
// moves. Its owner key fences it in the main store, until its type is spread over homes and a `HomeFence` does.
import { deleteKey, isPresent, kvsOf, writtenAt } from '../../../core/block/key-operations.ts'
import type {
  Compare,
  KeyValue,
  Operation,
  RangeReply,
  RangeRequest,
  TxnReply,
  TxnRequest,
} from '../../../core/contracts/store.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { Family } from '../actor-keys.ts'
import type { View } from '../directory.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Partition } from '../placement/partition.ts'
import type { LateFence } from '../placement/stragglers.ts'
import { Summarizer, summaryLimits } from '../receipts/receipt-summary.ts'
import { HomeFence } from './home-fence.ts'
import type { HomeLink } from './home-link.ts'

export class PartitionStore {
  /** A comparison that holds in `home` while this host may write the partition. */
  isOwned: Compare
  readonly #silo: Silo
  readonly #partition: Partition
  #fence: HomeFence | undefined

  constructor(silo: Silo, partition: Partition) {
    const { index, token } = partition
    this.#silo = silo
    this.#partition = partition
    this.isOwned = { target: 'createRevision', key: silo.kind.keys.owner(index), op: '=', value: token }
  }

  get home(): HomeLink {
    return this.#fence?.home ?? this.#silo.homes.main
  }

  /** True if the partition may change homes. No transaction can then cover it and another block or actor type. */
  get canMove(): boolean {
    return this.#fence !== undefined
  }

  /** The partitions of one group share their reads and their receipt records. */
  get group(): { receiptLog?: Summarizer } {
    return this.#fence ?? this.#silo.partitions.shared
  }

  /** Changes whenever the home may have. Revisions of different homes cannot be compared. */
  get epoch(): number | undefined {
    return this.#fence?.epoch
  }

  /** True if revisions give the order of all the partition's writes. */
  get isOrdered(): boolean {
    return !this.canMove && this.#silo.store.capabilities.sharded !== true
  }

  /** True if `home` serves the partition, as far as this host knows. */
  get isCurrent(): boolean {
    return this.#fence?.isCurrent !== false
  }

  /** True if the partition should get no new work, so that its backlog leaves room for other homes. */
  get isStalled(): boolean {
    return this.#fence?.isStalled === true
  }

  /** Names and summarizes the receipt records of new commits. */
  get receiptLog(): Summarizer {
    const { id, kind, partitions } = this.#silo
    return (this.group.receiptLog ??= this.canMove
      ? new Summarizer(this.#key('recent'), `${id}.`, summaryLimits.partition)
      : new Summarizer(kind.keys.receipts, `${id}/${partitions.shared.mask}/`, summaryLimits.host))
  }

  /** The prefixes of the receipt records that the partition does not share with others. */
  get ownReceipts(): string[] {
    return this.canMove ? [this.#key('recent'), this.#key('receipts/late')] : []
  }

  follow({ homes }: View): void {
    if (homes === undefined) return
    this.#fence ??= new HomeFence(this.#silo, this.#partition)
    this.isOwned = this.#fence.isOwned
    if (!this.isCurrent) void this.#fence.find()
  }

  /** True if the directory lists another home than this one. */
  hasLeft(home: HomeLink): boolean {
    return this.#fence?.hasLeft(home) === true
  }

  /** Finds the home again. Returns false if this host, or the actor with the fence `late`, may no longer write. */
  async relocate(late: LateFence | undefined): Promise<boolean> {
    const fence = this.#fence
    if (fence === undefined) return true
    await fence.find()
    const check = fence.txn({ compare: late?.compare }, late === undefined ? fence.isOwned : fence.isServed)
    return (await check.catch(() => undefined))?.succeeded === true
  }

  /** Where a commit stores this key. */
  keyOf(key: string): string {
    return this.canMove ? this.#silo.kind.keys.inHome(this.#partition.index, key) : key
  }

  /** A comparison that holds while a tell or effect is undelivered. A move to another home changes its revision. */
  isWaiting({ key, modRevision }: KeyValue): Compare {
    return this.canMove ? isPresent(key) : writtenAt(key, modRevision)
  }

  // Reads keys of any partition in this one's group. In the main store this needs no round of consensus: former
  // owners wrote before this host's claim, and the host knows of every write since.
  read(then: readonly Operation[]): Promise<TxnReply> {
    if (this.#fence !== undefined) return this.#fence.txn({ then }, this.#fence.isServed)
    return this.#inMain((main) => main.store.txn({ then }, { minRevision: main.revision }))
  }

  async range(request: RangeRequest): Promise<Pick<RangeReply, 'kvs' | 'more'>> {
    const [reply] = (await this.read([{ op: 'range', ...request, skipCount: true }])).replies
    return reply?.op === 'range' ? reply : { kvs: [], more: false }
  }

  /** Makes later reads see what other processes have written so far. */
  async catchUp(): Promise<void> {
    const then = [{ op: 'range', key: this.isOwned.key } as const]
    if (!this.canMove) await this.#inMain((main) => main.store.txn({ then }))
  }

  /** A write outside any actor's commit, which later reads will see. It must be safe to apply twice. */
  write({ compare = [], then }: TxnRequest, isFenced = true): Promise<TxnReply> {
    const { isOwned } = this
    if (this.#fence !== undefined) return this.#fence.txn({ compare, then }, isOwned)
    return this.#inMain((main) => main.txn({ compare: isFenced ? [...compare, isOwned] : compare, then }))
  }

  /** Fences an actor that stays behind, whose directory key is `listing`. `undefined` means the home is silent. */
  async fenceStraggler(id: string, listing: string): Promise<LateFence | undefined> {
    const name = `${this.#partition.token}/${id}`
    const receiptKey = this.#key('receipts/late', name)
    if (this.#fence === undefined) return { compare: [isPresent(listing)], receiptKey }
    const key = this.#key('late', name)
    const guard = await this.#fence.putLate(key)
    return guard && { compare: [isPresent(key), guard], receiptKey }
  }

  /** Returns the last receipt record of an actor that stayed at a former owner. It can write nothing afterwards. */
  async endStraggler(id: string, token: number): Promise<readonly KeyValue[]> {
    const read = { op: 'range', key: this.#key('receipts/late', `${token}/${id}`) } as const
    const unfence = deleteKey(this.#key('late', `${token}/${id}`))
    return kvsOf(await (this.canMove ? this.write({ then: [read, unfence] }) : this.read([read])))
  }

  #key(family: Family, text?: string): string {
    return this.#silo.kind.keys.of(family, this.#partition.index, text)
  }

  async #inMain(call: (main: HomeLink) => Promise<TxnReply>): Promise<TxnReply> {
    const { homes } = this.#silo
    const reply = await homes.beforeMoves(this.#silo.insist(() => call(homes.main)))
    homes.main.saw(reply.revision)
    return reply
  }
}

/** Calls `read` once for each group. With several homes, a slow one holds up the others for `waitMs` at most. */
export async function readInGroups<Item extends { readonly partition: Partition }>(
  { world }: Silo,
  items: readonly Item[],
  waitMs: number,
  read: (items: Item[], store: PartitionStore) => Promise<void>,
): Promise<void> {
  const stores = [...new Map(items.map(({ partition: { store } }) => [store.group, store])).values()]
  const itemsOf = ({ group }: PartitionStore) =>
    items.filter(({ partition }) => partition.store.group === group)
  const reads = Promise.all(stores.map((store) => read(itemsOf(store), store)))
  await (stores.some(({ canMove }) => canMove) ? settledWithin(world, reads, waitMs, false) : reads)
}
