// Reads the receipts (results of recent calls) that earlier owners stored for some partitions. Those owners can add
// nothing more, so the pages need not be of one revision. Records that a summary covers are read only on demand.
import { asBuffer, type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import type { KeyValue, RangeReply, RangeRequest } from '../../../core/contracts/store.ts'
import type { TimeSlices } from '../placement/time-slices.ts'
import { readSummary, type Summary, summaryMark } from './receipt-summary.ts'
import { readRecord, type Receipts, type Unread } from './receipts.ts'

export interface ReceiptSource {
  /** The prefix of the records. */
  readonly root: string
  readonly wanted: ReadonlyMap<number, Receipts>
  /** The wanted partitions as a bit mask. Shared records of hosts that owned none of them are skipped. */
  readonly mask?: string
  readonly slices: TimeSlices
  range(request: RangeRequest): Promise<Pick<RangeReply, 'kvs' | 'more'>>
}

/** Calls wait for every round trip, but a larger page would hold up the event loop. */
const pageRecords = 1_000
const pageBytes = 1024 * 1024
/** The size of the first page of a run of records, whose sizes and partitions are not known yet. */
const probeRecords = 16

/** Reads the summaries, and the records that none of them covers. */
export async function recallReceipts(source: ReceiptSource): Promise<void> {
  const { root, wanted } = source
  const summaryKeys = prefixRange(root + summaryMark)
  const gaps: KeySpan[] = []
  let key = summaryKeys.end
  for (const { span, mayHave } of await readSummaries(source, summaryKeys)) {
    gaps.push({ key, end: span.key })
    key = span.end
    const unread = unreadRecords(mayHave, () => readReceipts(source, span))
    for (const receipts of wanted.values()) receipts.defer(unread)
  }
  gaps.push({ key, end: prefixRange(root).end })
  await Promise.all(gaps.filter((gap) => gap.key < gap.end).map((gap) => readReceipts(source, gap)))
}

/** Reads a span. After the first page, it reads the rest of that page's run and the later runs concurrently. */
export async function readReceipts(
  source: ReceiptSource,
  span: KeySpan,
  limit = probeRecords,
): Promise<void> {
  const { root, wanted, slices } = source
  const { kvs, more } = await source.range({ ...span, limit })
  const key = kvs.at(-1)?.key
  const rest: Promise<void>[] = []
  if (more && key !== undefined) {
    const { run, isUnrelated } = runOf(source, key.slice(root.length))
    const runEnd = prefixRange(root + run).end
    const restOfRun = { key: `${key}\0`, end: runEnd < span.end ? runEnd : span.end }
    if (runEnd < span.end) rest.push(readReceipts(source, { ...span, key: runEnd }))
    if (!isUnrelated) rest.push(readReceipts(source, restOfRun, limitAfter(kvs)))
  }
  await Promise.all([...rest, slices.forEach(kvs, ({ value }) => readRecord(asBuffer(value), wanted))])
}

/** Returns the summaries in the order of their spans. A missing one only makes the takeover read more. */
async function readSummaries(source: ReceiptSource, summaryKeys: KeySpan): Promise<Summary[]> {
  const { kvs } = await source.range({ ...summaryKeys, keysOnly: true })
  const related = kvs.filter(({ key }) => !runOf(source, key.slice(summaryKeys.key.length)).isUnrelated)
  const replies = await Promise.all(related.map(({ key }) => source.range({ key })))
  return replies.flatMap((reply) => reply.kvs).flatMap((kv) => readSummary(source.root, kv) ?? [])
}

/** A run is what one host wrote while it owned the same partitions. Its records are named HOST/MASK/NUMBER. */
function runOf({ mask }: ReceiptSource, name: string): { run: string; isUnrelated: boolean } {
  const [, run, runMask] = /^([\da-f]+\/([\da-f]+)\/)[\da-z]+$/.exec(name) ?? []
  if (run === undefined || mask === undefined) return { run: '', isUnrelated: false }
  return { run, isUnrelated: (BigInt(`0x${runMask}`) & BigInt(`0x${mask}`)) === 0n }
}

/** The records of one summary. All calls that match it share one read. */
function unreadRecords(mayHave: Summary['mayHave'] | undefined, read: () => Promise<void>): Unread {
  let reading: Promise<void> | undefined
  return {
    mayHave: (name) => mayHave?.(name) === true,
    settled: async () => await reading,
    async read() {
      await (reading ??= read().finally(() => (reading = undefined)))
      mayHave = undefined
    },
  }
}

function limitAfter(kvs: readonly KeyValue[]): number {
  const bytes = kvs.reduce((sum, { value }) => sum + value.length, 1)
  return Math.min(pageRecords, Math.ceil((pageBytes * kvs.length) / bytes))
}
