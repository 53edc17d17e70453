// Erases the results that an actor remembers for calls with idempotency keys, both in receipt records and in kept
// results. The keys stay, so that a late repeat does not run again.
import { asBuffer, bytesFromText, prefixRange } from '../../../core/base/bytes.ts'
import { deleteKey, writtenAt } from '../../../core/block/key-operations.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type {
  KeyValue,
  RangeReply,
  RangeRequest,
  TxnReply,
  TxnRequest,
} from '../../../core/contracts/store.ts'
import type { Draft } from '../methods/draft.ts'
import { TimeSlices } from '../placement/time-slices.ts'
import { keptIndexOf } from './kept-keys.ts'
import { readReceipts } from './receipt-reader.ts'
import { erasedResult, isErasable, partitionMask } from './receipts.ts'

/** A store that may hold such results: the main store, or the partition's own. */
interface Place {
  readonly results: string
  readonly receipts: readonly string[]
  txn(request: TxnRequest): Promise<TxnReply>
}

const pageSize = 32

/** Erases them in each store that may hold any. The actor must be busy, with all its writes stored. */
export async function eraseResults(draft: Draft): Promise<void> {
  const { actor, silo } = draft
  const { store, receipts } = actor.partition
  const { results, receipts: sharedReceipts } = silo.kind.keys
  const inMain = (request: TxnRequest) => silo.insist(() => silo.store.txn(request))
  await eraseIn({ results, receipts: [sharedReceipts], txn: inMain }, draft)
  if (store.canMove)
    await eraseIn(
      { results: store.keyOf(results), receipts: store.ownReceipts, txn: (request) => store.write(request) },
      draft,
    )
  await receipts.erase(actor.id)
}

async function eraseIn(place: Place, { actor, silo, owner }: Draft): Promise<void> {
  // A receipt record has lines of `PARTITION\tNAME\tRESULT`. A keyed call's name is `ID\vMETHOD\vKEY`.
  const eraseLine = (line: string): string => {
    const [partition, name = '', result = ''] = line.split('\t')
    return isErasable(actor.id, name, result) ? `${partition}\t${name}\t${erasedResult}` : line
  }
  // `readReceipts` finds the partition's records. This erases the results in each page as it is read.
  const range = async (request: RangeRequest) => {
    const page = await read(place, request)
    // Throws if the actor has moved, since newer results must stay.
    owner.changes()
    for (const kv of page.kvs)
      if (asBuffer(kv.value).includes(`\t${actor.id}\v`))
        await rewrite(place, kv, (text) => text.split('\n').map(eraseLine).join('\n'))
    return page
  }
  const mask = partitionMask([actor.partition], silo.view.owners.length)
  const slices = new TimeSlices(silo.world)
  for (const root of place.receipts)
    await readReceipts({ root, wanted: new Map(), mask, slices, range }, prefixRange(root))
  const index = prefixRange(place.results + keptIndexOf(actor.id))
  const eraseKept = async ({ key }: KeyValue): Promise<void> => {
    const [kv] = (await read(place, { key: place.results + key.slice(index.key.length) })).kvs
    await rewrite(place, kv, () => erasedResult)
  }
  for (let more = true; more;) {
    const page = await read(place, { ...index, limit: pageSize })
    owner.changes()
    await Promise.all(page.kvs.map(eraseKept))
    await place.txn({ then: page.kvs.map(({ key }) => deleteKey(key)) })
    more = page.more
  }
}

async function read(place: Place, request: RangeRequest): Promise<Pick<RangeReply, 'kvs' | 'more'>> {
  const [reply] = (await place.txn({ then: [{ op: 'range', ...request, skipCount: true }] })).replies
  if (reply?.op !== 'range') throw refusal('unavailable', 'the actor moved while it was being erased; retry')
  return reply
}

/** Rewrites a record by compare-and-swap, since another actor's erasure may change it too. */
async function rewrite(
  place: Place,
  kv: KeyValue | undefined,
  change: (text: string) => string,
): Promise<void> {
  while (kv !== undefined) {
    const { key, modRevision } = kv
    const value = bytesFromText(change(asBuffer(kv.value).toString()))
    const put = { op: 'put', key, value, lease: 'keep' } as const
    if ((await place.txn({ compare: [writtenAt(key, modRevision)], then: [put] })).succeeded) return
    kv = (await read(place, { key })).kvs[0]
  }
}
