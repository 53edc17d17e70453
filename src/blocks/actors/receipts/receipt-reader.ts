// Reads the receipts (results of recent calls) that earlier owners stored for some partitions. Those owners can add
// nothing more, so the pages need not be of one revision. Records that a summary covers are read only on demand.
import { asBuffer, type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import type { KeyValue, RangeReply, RangeRequest } from '../../../core/contracts/store.ts'
import type { TimeSlices } from '../placement/time-slices.ts'
import { type Fingerprint, readSummary, type Summary, summaryMark } from './receipt-summary.ts'
import { readRecord, type Receipts } from './receipts.ts'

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

export class ReceiptReader {
  readonly #source: ReceiptSource

  constructor(source: ReceiptSource) {
    this.#source = source
  }

  /** Reads the summaries, and the records that none of them covers. */
  async recall(): Promise<void> {
    const { root, wanted } = this.#source
    const marked = prefixRange(root + summaryMark)
    const gaps: KeySpan[] = []
    let key = marked.end
    for (const { span, mayHave } of await this.#summaries(marked)) {
      gaps.push({ key, end: span.key })
      key = span.end
      const unread = new UnreadRecords(mayHave, () => this.read(span))
      for (const receipts of wanted.values()) receipts.defer(unread)
    }
    gaps.push({ key, end: prefixRange(root).end })
    await Promise.all(gaps.filter((gap) => gap.key < gap.end).map((gap) => this.read(gap)))
  }

  /** Reads a span. A saturated host makes few round trips a second, so each run is read while the next is sought. */
  async read(span: KeySpan, limit = probeRecords): Promise<void> {
    const { root, wanted, slices } = this.#source
    const { kvs, more } = await this.#source.range({ ...span, limit })
    const key = kvs.at(-1)?.key
    const rest: Promise<void>[] = []
    if (more && key !== undefined) {
      const { run, isUnrelated } = this.#runOf(key.slice(root.length))
      const runEnd = prefixRange(root + run).end
      const restOfRun = { key: `${key}\0`, end: runEnd < span.end ? runEnd : span.end }
      if (runEnd < span.end) rest.push(this.read({ ...span, key: runEnd }))
      if (!isUnrelated) rest.push(this.read(restOfRun, limitAfter(kvs)))
    }
    await Promise.all([...rest, slices.forEach(kvs, ({ value }) => readRecord(asBuffer(value), wanted))])
  }

  /** Returns the summaries in the order of their spans. A missing one only makes the takeover read more. */
  async #summaries(marked: KeySpan): Promise<Summary[]> {
    const source = this.#source
    const { kvs } = await source.range({ ...marked, keysOnly: true })
    const related = kvs.filter(({ key }) => !this.#runOf(key.slice(marked.key.length)).isUnrelated)
    const replies = await Promise.all(related.map(({ key }) => source.range({ key })))
    return replies.flatMap((reply) => reply.kvs).flatMap((kv) => readSummary(source.root, kv) ?? [])
  }

  /** A run is the records that one host wrote while it owned the same partitions. */
  #runOf(name: string): { run: string; isUnrelated: boolean } {
    const { mask } = this.#source
    const [, run, owned] = /^([\da-f]+\/([\da-f]+)\/)[\da-z]+$/.exec(name) ?? []
    if (run === undefined || mask === undefined) return { run: '', isUnrelated: false }
    return { run, isUnrelated: (BigInt(`0x${owned}`) & BigInt(`0x${mask}`)) === 0n }
  }
}

/** The records of one summary. All calls that match it share one read. */
class UnreadRecords {
  readonly #read: () => Promise<void>
  #mayHave: Summary['mayHave'] | undefined
  #reading: Promise<void> | undefined

  constructor(mayHave: Summary['mayHave'], read: () => Promise<void>) {
    this.#mayHave = mayHave
    this.#read = read
  }

  mayHave(name: Fingerprint): boolean {
    return this.#mayHave?.(name) === true
  }

  async settled(): Promise<void> {
    await this.#reading
  }

  async read(): Promise<void> {
    await (this.#reading ??= this.#read().finally(() => (this.#reading = undefined)))
    this.#mayHave = undefined
  }
}

function limitAfter(kvs: readonly KeyValue[]): number {
  const bytes = kvs.reduce((sum, { value }) => sum + value.length, 1)
  return Math.min(pageRecords, Math.ceil((pageBytes * kvs.length) / bytes))
}
