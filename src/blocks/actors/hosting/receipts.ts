// A receipt says that a call had its effect, and with which result. The store gets one record of them with each write: a line for each, `PARTITION NAME RESULT`, with tabs.
import { asBuffer, type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import { textHash } from '../../../core/base/text-hash.ts'
import { TextTable } from '../../../core/base/text-table.ts'
import { insist } from '../../../core/block/insist.ts'
import { actorLimits, type ActorParts, type Request } from '../actor-parts.ts'
import type { Operation, TxnReply } from '../../../core/contracts/store.ts'

/** Receipts are forgotten in steps of this length. */
export const receiptStepMs = 15_000
const stepCount = actorLimits.receiptMs / receiptStepMs + 1
/** Keyed calls wait for every round trip, but a larger page would hold up the event loop. */
const pageRecords = 1_000

/** The results of one partition's recent calls, as JSON. */
export class Receipts {
  readonly #steps = [new TextTable()]
  readonly #seed: number

  /** Callers choose their keys, and must not know the seed of their hashes. */
  constructor(seed = 0) {
    this.#seed = seed
  }

  get isEmpty(): boolean {
    return this.#steps.every(({ size }) => size === 0)
  }

  get(name: string): string | undefined {
    const hash = textHash(name, this.#seed)
    for (const step of this.#steps) {
      const result = step.get(name, hash)
      if (result !== undefined) return result
    }
    return undefined
  }

  set(name: string, result: string): void {
    this.#steps[0]?.set(name, textHash(name, this.#seed), result)
  }

  delete(name: string): void {
    for (const step of this.#steps) step.delete(name, textHash(name, this.#seed))
  }

  age(): void {
    if (this.#steps.unshift(new TextTable()) > stepCount) this.#steps.pop()
  }
}

/** Ids, methods and keys have no control characters. */
export function receiptName(request: Request): string {
  return request.key === undefined ? request.serial() : `${request.id}\v${request.method}\v${request.key}`
}

export function receiptLine(partition: number, name: string, result: string): string {
  return `${partition}\t${name}\t${result}\n`
}

/**
 * Reads what earlier owners stored for these partitions. They can add nothing more, so the pages need not be of one revision.
 * `stranger` is a host that has stored none for them. Its records are skipped.
 */
export async function recallReceipts(
  parts: ActorParts,
  wanted: ReadonlyMap<number, Receipts>,
  stranger: string | undefined,
  signal: AbortSignal,
): Promise<void> {
  const all = prefixRange(parts.kind.keys.receipts)
  if (stranger === undefined) return await readRecords(parts, all, wanted, signal)
  const skipped = prefixRange(`${all.key}${stranger}/`)
  const spans = [
    { ...all, end: skipped.key },
    { ...all, key: skipped.end },
  ]
  await Promise.all(spans.map((span) => readRecords(parts, span, wanted, signal)))
}

/** Reads one partition's receipts from its home. */
export async function recallOwnReceipts(
  { kind }: ActorParts,
  { index, receipts }: { index: number; receipts: Receipts },
  read: (then: Operation[]) => Promise<TxnReply>,
): Promise<void> {
  const recall = async (family: 'recent' | 'receipts/late'): Promise<void> => {
    for (let range = prefixRange(kind.keys.of(family, index)); ; ) {
      const [reply] = (await read([{ op: 'range', ...range, limit: pageRecords }])).replies
      if (reply?.op !== 'range') return
      for (const { value } of reply.kvs) readRecord(asBuffer(value), new Map([[index, receipts]]))
      if (!reply.more) return
      range = { ...range, key: `${reply.kvs.at(-1)?.key}\0` }
    }
  }
  await Promise.all([recall('recent'), recall('receipts/late')])
}

async function readRecords(
  { store, world }: ActorParts,
  span: KeySpan,
  wanted: ReadonlyMap<number, Receipts>,
  signal: AbortSignal,
): Promise<void> {
  let range = span
  for (;;) {
    const { kvs, more } = await insist(world, signal, () =>
      store.range({ ...range, limit: pageRecords }, { signal }),
    )
    for (const { value } of kvs) readRecord(Buffer.from(value.buffer, value.byteOffset, value.length), wanted)
    const last = kvs.at(-1)
    if (!more || last === undefined) return
    range = { ...range, key: `${last.key}\u0000` }
  }
}

const tab = 9
const newline = 10
const zero = 48

/** Most lines are of other partitions, so only the wanted ones become text. */
export function readRecord(record: Buffer, wanted: ReadonlyMap<number, Receipts>): void {
  for (let at = 0; at < record.length; ) {
    const end = record.indexOf(newline, at)
    if (end < 0) return
    let partition = 0
    for (; at < end && record[at] !== tab; at++) partition = partition * 10 + (record[at] as number) - zero
    const receipts = wanted.get(partition)
    if (receipts !== undefined) {
      const line = record.toString('utf8', at + 1, end)
      const split = line.indexOf('\t')
      receipts.set(line.slice(0, split), line.slice(split + 1))
    }
    at = end + 1
  }
}
