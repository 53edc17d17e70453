// A receipt says that a call had its effect, and with which result. The store gets one record of them with each write: a line for each, `PARTITION NAME RESULT`, with tabs.
import { asBuffer, type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import { textHash } from '../../../core/base/text-hash.ts'
import { TextTable } from '../../../core/base/text-table.ts'
import { insist } from '../../../core/block/insist.ts'
import { actorLimits, type ActorParts, type Request } from '../actor-parts.ts'
import type { KeyValue, Operation, TxnReply } from '../../../core/contracts/store.ts'
import { TimeSlices } from './time-slices.ts'

/** Receipts are forgotten in steps of this length. */
export const receiptStepMs = 15_000
const stepCount = actorLimits.receiptMs / receiptStepMs + 1
/** Keyed calls wait for every round trip, but a larger page would hold up the event loop. */
const pageRecords = 2_500
const pageBytes = 4 * 1024 * 1024
/** The first page of a run of records, whose size and partitions are not known yet. */
const probeRecords = 16

/** The results of one partition's recent calls, as JSON. */
export class Receipts {
  readonly #steps = [new TextTable()]
  readonly #seed: number

  /** Callers choose their keys, and must not know the seed of their hashes. */
  constructor(seed = 0) {
    this.#seed = seed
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

/** A set of partitions as 64 bits in hexadecimal. If a type has more partitions, neighbours share a bit. */
export function partitionMask(partitions: Iterable<{ readonly index: number }>, count: number): string {
  let mask = 0n
  for (const { index } of partitions) mask |= 1n << BigInt(Math.floor((index * 64) / Math.max(64, count)))
  return mask.toString(16)
}

/**
 * Reads what earlier owners stored for these partitions. They can add nothing more, so the pages need not be of one revision.
 * It skips the records of hosts that owned none of the partitions in `mask` at the time.
 */
export async function recallReceipts(
  { store, world, kind }: ActorParts,
  wanted: ReadonlyMap<number, Receipts>,
  mask: string,
  signal: AbortSignal,
): Promise<void> {
  const { key: root, end } = prefixRange(kind.keys.receipts)
  const slices = new TimeSlices(world)
  // A saturated host makes few round trips a second, so each run of records is read beside the search for the next.
  const read = async (span: KeySpan, limit: number): Promise<void> => {
    const { kvs, more } = await insist(world, signal, () => store.range({ ...span, limit }, { signal }))
    const key = kvs.at(-1)?.key
    const rest: Promise<void>[] = []
    if (more && key !== undefined) {
      const [, run, owned] = /^([\da-f]+\/([\da-f]+)\/)\d+$/.exec(key.slice(root.length)) ?? []
      const runEnd = run === undefined ? span.end : prefixRange(root + run).end
      const isUnrelated = run !== undefined && (BigInt(`0x${owned}`) & BigInt(`0x${mask}`)) === 0n
      if (runEnd < span.end) rest.push(read({ ...span, key: runEnd }, probeRecords))
      if (!isUnrelated) rest.push(read({ key: `${key}\0`, end: runEnd }, limitAfter(kvs)))
    }
    return Promise.all([...rest, readRecords(slices, kvs, wanted)]).then(() => {})
  }
  await read({ key: root, end }, probeRecords)
}

function limitAfter(kvs: readonly KeyValue[]): number {
  const bytes = kvs.reduce((sum, { value }) => sum + value.length, 1)
  return Math.min(pageRecords, Math.ceil((pageBytes * kvs.length) / bytes))
}

/** Reads one partition's receipts from its home. */
export async function recallOwnReceipts(
  { kind }: ActorParts,
  slices: TimeSlices,
  { index, receipts }: { index: number; receipts: Receipts },
  read: (then: Operation[]) => Promise<TxnReply>,
): Promise<void> {
  const recall = async (family: 'recent' | 'receipts/late'): Promise<void> => {
    for (let range = prefixRange(kind.keys.of(family, index)); ; ) {
      const [reply] = (await read([{ op: 'range', ...range, limit: pageRecords }])).replies
      if (reply?.op !== 'range') return
      await readRecords(slices, reply.kvs, new Map([[index, receipts]]))
      if (!reply.more) return
      range = { ...range, key: `${reply.kvs.at(-1)?.key}\0` }
    }
  }
  await Promise.all([recall('recent'), recall('receipts/late')])
}

function readRecords(
  slices: TimeSlices,
  kvs: readonly KeyValue[],
  wanted: ReadonlyMap<number, Receipts>,
): Promise<void> {
  return slices.forEach(kvs, ({ value }) => readRecord(asBuffer(value), wanted))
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
